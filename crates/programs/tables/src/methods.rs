//! Finds the handler of a call, and runs it as one transaction.

use std::any::Any;
use std::collections::HashMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use conclave_proto::internal::v1::{RestoreDatabase, TableCall};
use conclave_proto::methods::Call;
use conclave_proto::status::ApiError;
use conclave_proto::v1::{ErrorReason, RestoreTrashRequest};
use prost::Message;

use crate::store::{Changes, spools};
use crate::{Error, Result, Store, datasets, memory, sql, trash};

/// Largest message that gRPC clients accept by default.
const MAX_RESPONSE_BYTES: usize = 4 << 20;

type Handler = Box<dyn Fn(&mut Store, &TableCall) -> Result<Vec<u8>>>;

/// The handlers, by gRPC path.
pub struct Methods(HashMap<&'static str, Handler>);

impl Methods {
    pub fn all() -> Methods {
        let mut methods = Methods(HashMap::new());
        spools::add_methods(&mut methods);
        sql::add_methods(&mut methods);
        datasets::add_methods(&mut methods);
        memory::add_methods(&mut methods);
        // The gateway has turned the client's filter into one entry.
        let restore = |store: &mut Store, call: &TableCall| {
            trash::restore(store, decode::<RestoreDatabase>(call)?).map(|()| Vec::new())
        };
        methods.0.insert(RestoreTrashRequest::METHOD.path, Box::new(restore));
        methods
    }

    /// Serves the method whose request is `R`. The gateway has checked the scope for the name in field 1.
    pub fn add<R: Call>(&mut self, handler: fn(&mut Store, R) -> Result<R::Response>) {
        let handler = move |store: &mut Store, call: &TableCall| Ok(handler(store, decode(call)?)?.encode_to_vec());
        self.0.insert(R::METHOD.path, Box::new(handler));
    }

    /// Returns the encoded response, and the changes that must be durable before a client sees it.
    pub fn run(&self, store: &mut Store, call: &TableCall, now_ms: u64) -> Result<(Vec<u8>, Changes)> {
        let handler = self.0.get(call.method.as_str()).ok_or_else(|| ApiError::unimplemented("the method"))?;
        store.admit(call, now_ms);
        store.transact(&|store| {
            // Arrow, Parquet and DataFusion panic on some malformed input. The rollback restores all databases.
            let response = catch_unwind(AssertUnwindSafe(|| handler(store, call))).map_err(unreadable)??;
            if response.len() > MAX_RESPONSE_BYTES {
                return Err(Error::limit("response", "the response would exceed 4 MiB; ask for less"));
            }
            Ok(response)
        })
    }
}

fn decode<M: Message + Default>(call: &TableCall) -> Result<M> {
    M::decode(call.request.clone()).map_err(|error| Error::new(ErrorReason::Malformed, error))
}

fn unreadable(panic: Box<dyn Any + Send>) -> Error {
    let cause = match panic.downcast::<String>() {
        Ok(text) => *text,
        Err(other) => other.downcast_ref::<&str>().copied().unwrap_or_default().to_owned(),
    };
    let rule = "has damaged data, or a type or expression that the engine cannot process";
    Error::invalid("request", format!("{rule}: {cause}"))
}
