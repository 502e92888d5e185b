//! Tests of credentials on clusters of real processes: which credential may call which method, how fast a revocation
//! takes effect, and how API keys, room keys and invites behave.

/// Builds a request from the given fields, with defaults for the others.
macro_rules! request {
    ($request:ident { $($field:ident: $value:expr),* }) => {{
        let mut request = $request::default();
        $(request.$field = $value.into();)*
        request
    }};
}
pub(crate) use request;

mod api_keys;
mod bad_input;
mod connections;
mod contract;
pub mod fixture;
mod matrix;
mod revocation;
mod room_keys;
pub mod samples;
mod signer;
