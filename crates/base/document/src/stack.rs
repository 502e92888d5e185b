//! Runs yrs on a stack large enough for deeply nested types.
//!
//! yrs deletes, garbage-collects and prints nested types recursively. A thread's normal 2 MiB stack suffices for a few
//! hundred levels of nesting, but documents have up to [`MAX_NESTED_TYPES`] levels. The larger stack is only reserved;
//! unused pages are never touched.

use crate::places::MAX_NESTED_TYPES;

/// Nesting depth that fits on a normal thread stack.
const LEVELS_ON_THREAD_STACK: usize = 256;
/// Maximum stack use per nesting level of a document, measured in an unoptimized build. A test checks that this value
/// suffices for a document of maximum depth.
const LEVEL_BYTES: usize = 4 << 10;
const STACK_BYTES: usize = MAX_NESTED_TYPES * LEVEL_BYTES;
/// Stack space for the caller's own stack frames, in addition to the `STACK_BYTES` that the deepest document needs.
const AROUND_BYTES: usize = 256 << 10;

/// Runs `work` on a stack large enough for the deepest document. Use it to print or drop a document's JSON, because
/// serde_json recurses too.
pub fn with_large_stack<T>(work: impl FnOnce() -> T) -> T {
    stacker::maybe_grow(STACK_BYTES, STACK_BYTES + AROUND_BYTES, work)
}

/// Runs one level of a recursion that takes more than `LEVEL_BYTES` for each, and adds stack when little is left.
pub fn with_room_for_level<T>(work: impl FnOnce() -> T) -> T {
    stacker::maybe_grow(AROUND_BYTES, STACK_BYTES, work)
}

/// Runs `work` with enough stack for a document nested `levels` deep.
pub fn with_stack_for_depth<T>(levels: usize, work: impl FnOnce() -> T) -> T {
    if levels <= LEVELS_ON_THREAD_STACK { work() } else { with_large_stack(work) }
}
