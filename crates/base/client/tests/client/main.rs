//! Tests the client against scripted servers.

mod live;
mod session;
