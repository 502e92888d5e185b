//! Handlers of `StreamService`.

use conclave_proto::items::{MAX_CONTENT_TYPE_BYTES, is_json};
use conclave_proto::v1;
use conclave_room::operation::{AppendToStream, CloseStream, DeleteStream};
use conclave_room::read::StreamView;
use conclave_room::{Outcome, OutputRefusal, Stream};
use conclave_room_wire::output;
use conclave_types::job::MAX_APPEND_BYTES;
use conclave_types::limits::MAX_REASON_BYTES;
use conclave_types::{JobAttempt, KeyPrefix, StreamPath};

use super::context::Context;
use super::handler::{Admission, Handler, Opening, StreamHandler, if_etag, read, write};
use super::target::Room;
use crate::events::feed::{Follow, IfMissing, Subject};
use crate::faults::Fault;
use crate::files::requests::check_size;
use crate::page::Page;
use crate::shard::broken;
use crate::{fields, scope, streams};

impl Handler for v1::AppendToStreamRequest {
    type Target = StreamPath;

    async fn admit(self, ctx: &Context, path: StreamPath) -> Admission<Self> {
        check_size("data", MAX_APPEND_BYTES, self.data.len())?;
        check_size("content_type", MAX_CONTENT_TYPE_BYTES, self.content_type.len())?;
        let content_type = if self.content_type.is_empty() { default_type(ctx, &path)? } else { self.content_type };
        let operation = AppendToStream {
            room: ctx.room,
            path,
            data: if is_json(&content_type) { streams::json_lines(&self.data)? } else { self.data },
            content_type,
            writer: fence(ctx, self.writer)?,
            restart: self.restart,
            if_end: self.if_end_offset,
            ttl_ms: self.ttl.map(|ttl| output::keep_ms("ttl", ttl)).transpose()?,
        };
        write(operation, |_, outcome| match outcome {
            Outcome::Appended { revision, start, end } => {
                Ok(v1::AppendToStreamResponse { start_offset: start, end_offset: end, revision: revision.0 })
            }
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::CloseStreamRequest {
    type Target = StreamPath;

    async fn admit(self, ctx: &Context, path: StreamPath) -> Admission<Self> {
        check_size("error", MAX_REASON_BYTES, self.error.len())?;
        let operation = CloseStream { room: ctx.room, path, error: self.error, writer: fence(ctx, self.writer)? };
        write(operation, |_, outcome| match outcome {
            Outcome::RoomUpdated { revision } => Ok(v1::CloseStreamResponse { revision: revision.0 }),
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::DeleteStreamRequest {
    type Target = StreamPath;

    async fn admit(self, ctx: &Context, path: StreamPath) -> Admission<Self> {
        let operation = DeleteStream { room: ctx.room, path };
        write(if_etag::<Self>(ctx, &self.etag, operation)?, |_, outcome| match outcome {
            Outcome::RoomUpdated { revision } => Ok(v1::DeleteStreamResponse { revision: revision.0 }),
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::ReadStreamRequest {
    type Target = StreamPath;

    async fn admit(self, ctx: &Context, path: StreamPath) -> Admission<Self> {
        read(ctx, |ctx| async move {
            let (tables, revision) = ctx.linearizable_snapshot().await?;
            let view = StreamView::open(&tables, ctx.shard.id(), ctx.room, &path).map_err(broken)?;
            let view = view.ok_or_else(|| output::refused(OutputRefusal::StreamNotFound))?;
            streams::check_offset(&view, self.offset)?;
            let piece = Some(streams::read(&view, self.offset)?.piece);
            Ok(v1::ReadStreamResponse { stream: Some(describe(&path, view.stream)), piece, revision: revision.0 })
        })
    }
}

impl StreamHandler for v1::FollowStreamRequest {
    type Target = StreamPath;

    fn admit(self, _: &Context, path: StreamPath, _: String) -> Result<Opening, Fault> {
        let if_missing = IfMissing::of(&self.job, self.wait)?;
        Ok(Opening::of(Subject::Stream(Follow { path, offset: self.offset, if_missing }), self.after_revision))
    }
}

impl Handler for v1::ListStreamsRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        let (size, prefix) = (fields::page_size(self.page_size)?, self.prefix.parse::<KeyPrefix>()?);
        let after = (!self.page_token.is_empty()).then(|| self.page_token.parse::<StreamPath>()).transpose();
        let mut after = after.map_err(|_| Fault::field_invalid("page_token", "must be one that a list returned"))?;
        read(ctx, |ctx| async move {
            let (tables, revision) = ctx.linearizable_snapshot().await?;
            let mut page = Page::<v1::Stream>::new(size);
            // A page ends only at a readable stream, because its token is a path.
            let next_page_token = 'pages: loop {
                let found = conclave_room::read::streams(
                    &tables,
                    ctx.shard.id(),
                    ctx.room,
                    prefix.as_str(),
                    after.as_ref(),
                    size + 1,
                );
                after = None;
                for (path, stream) in found.map_err(broken)? {
                    if ctx.claims.may_read_stream(path.as_str()) && !page.add(describe(&path, stream)) {
                        break 'pages page.resources.last().map(|last| last.path.clone()).unwrap_or_default();
                    }
                    after = Some(path);
                }
                if after.is_none() {
                    break String::new();
                }
                tokio::task::yield_now().await;
            };
            Ok(v1::ListStreamsResponse { streams: page.resources, next_page_token, revision: revision.0 })
        })
    }
}

fn fence(ctx: &Context, writer: Option<v1::JobAttempt>) -> Result<Option<JobAttempt>, Fault> {
    let Some(writer) = writer.map(output::parse_attempt).transpose()? else { return Ok(None) };
    scope::check_may_receive_from_queue(&ctx.claims, &writer.job.queue)?;
    Ok(Some(writer))
}

fn default_type(ctx: &Context, path: &StreamPath) -> Result<String, Fault> {
    let tables = ctx.shard.tables();
    let found = StreamView::open(&tables, ctx.shard.id(), ctx.room, path).map_err(broken)?;
    Ok(found.map_or_else(|| "text/plain".into(), |view| view.stream.content_type))
}

fn describe(path: &StreamPath, stream: Stream) -> v1::Stream {
    v1::Stream { etag: stream.etag().to_string(), ..output::stream(path, stream) }
}
