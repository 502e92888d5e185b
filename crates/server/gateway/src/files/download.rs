//! Fills the response of `ReadFile` with content from the object store.

use std::ops::Range;

use bytes::Bytes;
use conclave_proto::methods::Call as _;
use conclave_proto::v1::{ReadFileRequest, ReadFileResponse, StoredPart};
use conclave_types::file::DEFAULT_READ_BYTES;
use futures::future::try_join_all;
use tonic::Status;

use super::decode;
use super::objects::{FileObjects, STORE, not_configured};
use crate::frames::{Run, framed};
use crate::unary::{Call, joined};

pub async fn read(objects: Option<&FileObjects>, call: &Call<'_>, request: Run) -> Result<Bytes, Status> {
    let ReadFileRequest { offset, length, .. } = decode::<ReadFileRequest>(request.bytes())?;
    let answer = call.forward_to_room(request, &ReadFileRequest::METHOD).await?;
    let mut response: ReadFileResponse = decode(answer.bytes())?;
    let parts = std::mem::take(&mut response.stored);
    if parts.is_empty() {
        return Ok(answer.into_bytes());
    }
    let location = response.file.as_ref().and_then(|file| file.object.clone()).unwrap_or_default();
    let objects = objects.filter(|_| location.store == STORE).ok_or_else(not_configured)?;
    let _permit = objects.admit(call.caller)?;
    let length = if length == 0 { DEFAULT_READ_BYTES } else { length };
    let wanted = offset..offset.saturating_add(length.into());
    let mut reads = Vec::new();
    for part in &parts {
        reads.extend(overlap(part, &wanted).map(|range| objects.get_part(&location.prefix, part, range)));
    }
    response.data = joined(try_join_all(reads).await?);
    Ok(framed(&response))
}

/// Returns the bytes of `part`, counted from its start, that lie in a range of the file.
fn overlap(part: &StoredPart, wanted: &Range<u64>) -> Option<Range<u64>> {
    let inside = |position: u64| position.saturating_sub(part.offset).min(part.size_bytes.into());
    Some(inside(wanted.start)..inside(wanted.end)).filter(|range| !range.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_of_the_file_is_cut_to_the_part() {
        let part = StoredPart { offset: 100, size_bytes: 50, ..Default::default() };
        let found = [0..u64::MAX, 90..101, 149..200, 0..100, 150..160].map(|wanted| overlap(&part, &wanted));
        assert_eq!(found, [Some(0..50), Some(0..1), Some(49..50), None, None]);
    }
}
