//! Chooses the handler of a request.

use conclave_edge::Outcome;
use futures::FutureExt;
use futures::future::BoxFuture;
use http::HeaderMap;
use tracing::Instrument;

use crate::call::Call;
use crate::content::Content;
use crate::error::{Code, Error, Result, quoted};
use crate::{developer, livekit, messaging, queues, secrets, storage, sync, toolkits, workloads};

/// Returns a call's answer. If the handler has opened the output as a stream, its result ends the stream.
type Handler = for<'a> fn(&'a mut Call) -> BoxFuture<'a, Result<Content>>;
/// A handler with its name, which is also the label of its metrics.
type Route = (&'static str, Handler);

/// The built-in toolkits, each behind the sections of which a MeshAgent token needs one. Their handlers apply the finer
/// rules. Participants cannot register these names.
const TOOLKITS: &[(&[&str], Route)] = &[
    (&["messaging"], ("messaging", |call| messaging::invoke(call).boxed())),
    (&["queues"], ("queues", |call| queues::invoke(call).boxed())),
    (&["sync"], ("sync", |call| sync::invoke(call).boxed())),
    (&["developer"], ("developer", |call| developer::invoke(call).boxed())),
    (&["secrets"], ("secrets", |call| secrets::invoke(call).boxed())),
    (&["storage"], ("storage", |call| storage::invoke(call).boxed())),
    (&["dataset", "datasets", "database"], ("dataset", |call| crate::dataset::invoke(call).boxed())),
    (&["dataset", "datasets", "database"], ("database", |call| crate::dataset::invoke(call).boxed())),
    (&["sqlite"], ("sqlite", |call| crate::sqlite::invoke(call).boxed())),
    (&["memory"], ("memory", |call| crate::memory::invoke(call).boxed())),
    (&["containers"], ("containers", |call| crate::containers::invoke(call).boxed())),
    (&["services", "containers"], ("services", |call| crate::services::invoke(call).boxed())),
    (&["storage"], ("mounts", |call| workloads::invoke(call).boxed())),
    (&["livekit"], ("livekit", |call| livekit::invoke(call).boxed())),
];
const HOSTED_TOOLKIT: Route = ("hosted_toolkit", |call| toolkits::invoke(call).boxed());

/// The types of messages that are requests, but not tool calls.
const REQUESTS: &[Route] = &[
    ("set_attributes", |call| messaging::set_attributes(call).boxed()),
    ("room.list_toolkits", |call| toolkits::request(call).boxed()),
    ("room.register_toolkit", |call| toolkits::request(call).boxed()),
    ("room.unregister_toolkit", |call| toolkits::request(call).boxed()),
    ("room.call", |call| toolkits::request(call).boxed()),
];
const UNKNOWN_REQUEST: Route = ("unknown", unknown);

pub fn is_built_in(toolkit: &str) -> bool {
    find_toolkit(toolkit).is_some()
}

/// Runs the handler of a call, and sends its result.
pub async fn run(mut call: Call) {
    let (sections, (name, handler)) = match call.toolkit.as_str() {
        "" => (None, REQUESTS.iter().copied().find(|(name, _)| *name == call.tool).unwrap_or(UNKNOWN_REQUEST)),
        toolkit => find_toolkit(toolkit).map_or((None, HOSTED_TOOLKIT), |(sections, route)| (Some(sections), route)),
    };
    let sections = sections.filter(|_| !secrets::is_answer(&call));
    let operation = call.connection.shared.edge.operation(name, &HeaderMap::new());
    let result = match sections.map_or(Ok(()), |sections| call.connection.grants.require_one_of(sections)) {
        Ok(()) => handler(&mut call).instrument(operation.span()).await,
        Err(refusal) => Err(refusal),
    };
    if let Err(Error { code: Code::PermissionDenied, text, .. }) = &result {
        let account = call.connection.shared.edge.account_of(&call.connection.caller, "");
        account.denied(&format!("meshagent.{name}"), &call.connection.room, text);
    }
    operation.finish(match &result {
        Ok(_) => Outcome::Ok,
        Err(_) if call.connection.closed.is_cancelled() => Outcome::Cancelled,
        Err(Error { code: Code::OperationFailed, .. }) => Outcome::Failed,
        Err(_) => Outcome::Refused,
    });
    drop(call.input);
    // This fails only if the client is gone.
    let _ = call.output.finish(result).await;
}

/// Refuses a tool of MeshAgent that Conclave does not have.
pub fn unsupported(call: &mut Call) -> BoxFuture<'_, Result<Content>> {
    let way = crate::unserved::other_way([call.tool.as_str()].into_iter());
    let text = format!("this server does not support the tool {} of {}: {way}", quoted(&call.tool), call.toolkit);
    std::future::ready(Err(Error::new(Code::DependencyMissing, text))).boxed()
}

fn unknown(call: &mut Call) -> BoxFuture<'_, Result<Content>> {
    let text = format!("the request {} is unknown: use an SDK of version 0.31 or later", quoted(&call.tool));
    std::future::ready(Err(Error::invalid(text))).boxed()
}

fn find_toolkit(wanted: &str) -> Option<(&'static [&'static str], Route)> {
    TOOLKITS.iter().copied().find(|(_, (name, _))| *name == wanted)
}
