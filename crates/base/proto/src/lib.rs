//! The wire protocol: generated code for `proto/`, and helpers to read its messages.
//!
//! Every error status is built here ([`status`]). This crate must not depend on sockets, storage or the room state
//! machine; `conclave-room-wire` converts between wire types and the state machine's types.
//!
//! Start with `proto/conclave/v1/`, then [`methods`] (the rules of each method) and [`envelope`] (the parts of a frame
//! that a gateway reads to forward it).

pub mod codec;
pub mod envelope;
pub mod events;
pub mod items;
pub mod limits;
pub mod messages;
pub mod methods;
pub mod page;
pub mod pools;
pub mod received;
pub mod resource;
pub mod status;
pub mod time;
pub mod unreachable;
pub mod wire;

#[cfg(test)]
mod descriptor;
#[cfg(test)]
mod reference;

/// The public API.
pub mod v1 {
    tonic::include_proto!("conclave.v1");
    include!(concat!(env!("OUT_DIR"), "/confidential.rs"));
}

/// Internal messages, sent between nodes or stored on disk.
pub mod internal {

    pub mod v1 {
        tonic::include_proto!("conclave.internal.v1");
    }
}

/// The standard gRPC error model.
pub mod google {
    pub mod rpc {
        pub use tonic_types::pb::Status;
    }
}

/// Descriptors of the public package and all it imports, for reflection. An encoded `FileDescriptorSet`.
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/public.binpb"));

/// [`FILE_DESCRIPTOR_SET`] with the comments and the custom options of the proto files.
pub static ANNOTATED_DESCRIPTOR_SET: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/public_with_comments.binpb"));
