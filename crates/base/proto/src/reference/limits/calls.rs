//! The rows of `docs/limits.md` about calls.

use conclave_types::limits::*;

use super::units::{bytes, count, range, time, to};
use super::{Limit, limit};
use crate::v1::ErrorReason;

pub(super) fn limits() -> Vec<Limit> {
    vec![
        limit("name of a toolkit or tool; content type", "MAX_TOOL_NAME_BYTES", to(bytes(MAX_TOOL_NAME_BYTES as u64))),
        limit("tools of a toolkit", "MAX_TOOLS", to(count(MAX_TOOLS as u64))),
        limit("description of a toolkit", "MAX_TOOLKIT_BYTES", to(bytes(MAX_TOOLKIT_BYTES as u64))),
        limit("toolkits of a session", "MAX_SESSION_TOOLKITS", to(count(MAX_SESSION_TOOLKITS as u64)))
            .refused(ErrorReason::CallLimit),
        limit("all toolkits of a room", "MAX_ROOM_TOOLKIT_BYTES", to(bytes(MAX_ROOM_TOOLKIT_BYTES as u64)))
            .refused(ErrorReason::CallLimit),
        limit("wait for a toolkit", "MAX_TOOLKIT_WAIT_MS", to(time(MAX_TOOLKIT_WAIT_MS)))
            .refused(ErrorReason::FieldInvalid),
        limit("data of an item", "MAX_CALL_ITEM_BYTES", to(bytes(MAX_CALL_ITEM_BYTES as u64))).by("both ends"),
        limit("data in one call frame", "CALL_PART_BYTES", to(bytes(CALL_PART_BYTES as u64))),
        limit("metadata of a call or item", "MAX_CALL_METADATA_BYTES", to(bytes(MAX_CALL_METADATA_BYTES as u64))),
        limit("error message of a tool", "MAX_CALL_ERROR_BYTES", to(bytes(MAX_CALL_ERROR_BYTES as u64)))
            .by("provider")
            .then("the message is cut"),
        limit("call frames of a batch", "MAX_CALL_BATCH_FRAMES", to(count(MAX_CALL_BATCH_FRAMES as u64))),
        limit("unread items in one direction of a call", "CALL_WINDOW_BYTES", to(bytes(CALL_WINDOW_BYTES)))
            .by("both ends")
            .then("the writer waits"),
        limit(
            "unread items of all calls of a session",
            "MAX_UNREAD_CALL_BYTES",
            to(bytes(MAX_UNREAD_CALL_BYTES as u64)),
        )
        .by("both ends")
        .then("the call of the next item fails"),
        limit("calls that a session makes at once", "MAX_MADE_CALLS", to(count(MAX_MADE_CALLS as u64)))
            .by("caller")
            .refused(ErrorReason::CallLimit),
        limit("calls that a session serves at once", "MAX_SERVED_CALLS", to(count(MAX_SERVED_CALLS as u64)))
            .by("provider")
            .refused(ErrorReason::CallLimit),
        limit("lost callers that a provider remembers", "MAX_LOST_CALLERS", to(count(MAX_LOST_CALLERS as u64)))
            .by("provider")
            .then("the oldest is forgotten"),
        limit("time for a session to reconnect", "CALL_RECONNECT_MS", to(time(CALL_RECONNECT_MS)))
            .then("its calls end and its toolkits are removed"),
        limit(
            "timeout of `CallTool`",
            "DEFAULT_CALL_TIMEOUT_MS CALL_TIMEOUT_RANGE_MS",
            range(CALL_TIMEOUT_RANGE_MS, time),
        )
        .default(time(DEFAULT_CALL_TIMEOUT_MS))
        .by("gateway")
        .refused(ErrorReason::FieldInvalid),
    ]
}
