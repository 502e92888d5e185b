//! Converts the body of a session frame to the unary call of the same method, so that one list of invalid requests
//! tests both frames and calls.

use bytes::Bytes;
use conclave_proto::methods::Call;
use conclave_proto::v1::client_frame::Body;

macro_rules! frames {
    ($($variant:ident: $method:ident($request:ident) -> $response:ident;)*) => {
        /// Converts the body of a session frame to the equivalent unary call. Returns the method, as `Service/Method`,
        /// and the encoded request.
        pub fn unary(body: Body) -> (&'static str, Bytes) {
            match body {
                $(Body::$variant(request) => method_and_bytes(&request),)*
                other => panic!("no unary method has this request: {other:?}"),
            }
        }
    };
}

conclave_proto::for_each_frame!(frames);

fn method_and_bytes<R: Call>(request: &R) -> (&'static str, Bytes) {
    (R::METHOD.path.trim_start_matches("/conclave.v1."), request.encode_to_vec().into())
}
