//! Checks toolkits, calls and frames against their limits. Each error names the field.

use std::collections::BTreeSet;
use std::time::Duration;

use conclave_proto::status::ApiError;
use conclave_proto::v1::{CallFrame, CallItem, CallSignal, Toolkit};
use conclave_types::limits::*;
use prost::Message;

use crate::ToolCall;

/// Checks the name of a toolkit or a tool.
pub fn name(field: &str, name: &str) -> Result<(), ApiError> {
    size(field, MAX_TOOL_NAME_BYTES, name.len())?;
    if name.is_empty() || name.chars().any(char::is_control) {
        return Err(ApiError::field_invalid(field, "must not be empty or contain control characters"));
    }
    Ok(())
}

pub fn toolkit(toolkit: &Toolkit) -> Result<(), ApiError> {
    name("toolkit.name", &toolkit.name)?;
    size("toolkit.tools", MAX_TOOLS, toolkit.tools.len())?;
    size("toolkit", MAX_TOOLKIT_BYTES, toolkit.encoded_len())?;
    let mut names = BTreeSet::new();
    for tool in &toolkit.tools {
        name("toolkit.tools.name", &tool.name)?;
        if !names.insert(&tool.name) {
            return Err(ApiError::field_invalid("toolkit.tools", "must have distinct names"));
        }
    }
    Ok(())
}

/// Checks the fields by which a request finds a toolkit.
pub fn lookup(toolkit: &str, provider: &str, wait: Duration) -> Result<(), ApiError> {
    name("toolkit", toolkit)?;
    size("provider", MAX_TOOL_NAME_BYTES, provider.len())?;
    if wait > Duration::from_millis(MAX_TOOLKIT_WAIT_MS) {
        return Err(ApiError::field_invalid("wait", "must be 0 to 60 seconds"));
    }
    Ok(())
}

/// Checks a frame from a client.
pub fn frame(frame: &CallFrame) -> Result<(), ApiError> {
    if frame.status.is_some() || (frame.signal != 0 && frame.signal() != CallSignal::Close) {
        return Err(ApiError::field_invalid("signal", "must be unset or CALL_SIGNAL_CLOSE, without a status"));
    }
    if let Some(open) = &frame.open {
        if frame.to_caller || frame.sequence != 1 {
            return Err(ApiError::field_invalid("open", "must be in the caller's first frame"));
        }
        name("toolkit", &open.toolkit)?;
        name("tool", &open.tool)?;
        size("metadata", MAX_CALL_METADATA_BYTES, open.metadata.len())?;
    }
    size("end.message", MAX_CALL_ERROR_BYTES, frame.end.as_ref().map_or(0, |end| end.message.len()))?;
    frame.item.as_ref().map_or(Ok(()), |part| item(part, CALL_PART_BYTES))
}

pub(crate) fn call(call: &ToolCall) -> Result<(), ApiError> {
    lookup(&call.toolkit, &call.provider, call.wait)?;
    name("tool", &call.tool)?;
    size("metadata", MAX_CALL_METADATA_BYTES, call.metadata.len())
}

pub(crate) fn item(item: &CallItem, max_data_bytes: usize) -> Result<(), ApiError> {
    size("item.content_type", MAX_TOOL_NAME_BYTES, item.content_type.len())?;
    size("item.metadata", MAX_CALL_METADATA_BYTES, item.metadata.len())?;
    size("item.data", max_data_bytes, item.data.len())
}

fn size(field: &str, limit: usize, actual: usize) -> Result<(), ApiError> {
    if actual > limit { Err(ApiError::too_large(field, limit, actual)) } else { Ok(()) }
}
