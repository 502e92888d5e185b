//! Tests of the translation alone. The suite `http_api` tests the edge on a cluster.

mod requests;
mod responses;
