//! Handlers of `CallService`. Gateways serve `CallTool` and `StreamTool` themselves, as sessions.

use std::time::Duration;

use conclave_calls::{Address, validate};
use conclave_proto::v1::{self, ErrorReason};
use prost::Message;

use super::context::Context;
use super::handler::{Admission, Admitted, Handler};
use super::target::Room;
use crate::faults::Fault;
use crate::memory::{CallMemory, ENTRY_BYTES};
use crate::page::Page;
use crate::{calls, fields, scope};

impl Handler for v1::RegisterToolkitRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        let session = ctx.session().ok_or_else(session_required)?;
        let mut toolkit = self.toolkit.ok_or_else(|| Fault::field_invalid("toolkit", "is required"))?;
        validate::toolkit(&toolkit)?;
        toolkit.provider = ctx.participant_name(session);
        toolkit.identity = ctx.claims.participant.to_string();
        toolkit.address = calls::address(session).0;
        let room = ctx.leading.calls.room(ctx.room);
        let share = ctx.shard.memory().connections.of_room(&ctx.claims.project, &ctx.room_name);
        let _reserved = share.take_or_refuse(ENTRY_BYTES + toolkit.encoded_len(), ErrorReason::CallLimit)?;
        let mut router = room.router.lock();
        router.register(toolkit)?;
        router.toolkits.count_in(CallMemory::new(share));
        drop(router);
        room.registered.notify_waiters();
        Ok(Admitted::Done(v1::RegisterToolkitResponse {}))
    }
}

impl Handler for v1::UnregisterToolkitRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        let session = ctx.session().ok_or_else(session_required)?;
        validate::name("toolkit", &self.toolkit)?;
        ctx.leading.calls.room(ctx.room).router.lock().toolkits.remove(calls::address(session), &self.toolkit);
        Ok(Admitted::Done(v1::UnregisterToolkitResponse {}))
    }
}

impl Handler for v1::GetToolkitRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        // A negative duration is refused like one that is too long.
        let wait = Duration::try_from(self.wait.unwrap_or_default()).unwrap_or(Duration::MAX);
        validate::lookup(&self.toolkit, &self.provider, wait)?;
        scope::check_may_call_toolkit(&ctx.claims, &self.toolkit)?;
        let ctx = ctx.clone();
        Ok(Admitted::Receive(Box::pin(async move {
            let found = ctx.leading.calls.find(ctx.room, &self.provider, &self.toolkit, wait);
            let found = while_leading(&ctx, found).await?.ok_or_else(|| not_found(&self.toolkit))?;
            let toolkit = match self.address_only {
                true => v1::Toolkit { address: found.address, ..Default::default() },
                false => v1::Toolkit::clone(&found),
            };
            Ok(v1::GetToolkitResponse { toolkit: Some(toolkit) })
        })))
    }
}

impl Handler for v1::ListToolkitsRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        let size = fields::page_size(self.page_size)?;
        let after = parse_page_token(&self.page_token)
            .ok_or_else(|| Fault::field_invalid("page_token", "is not one that a list returned"))?;
        let ctx = ctx.clone();
        Ok(Admitted::Receive(Box::pin(async move {
            while_leading(&ctx, ctx.leading.calls.wait_for_providers()).await?;
            Ok(list(&ctx, &self.provider, after, size))
        })))
    }
}

fn list(ctx: &Context, provider: &str, after: (String, Address), size: usize) -> v1::ListToolkitsResponse {
    let room = ctx.leading.calls.room(ctx.room);
    let router = room.router.lock();
    let allowed = router.toolkits.list(provider, after).filter(|toolkit| ctx.claims.may_call_toolkit(&toolkit.name));
    let found: Vec<_> = allowed.take(size + 1).cloned().collect();
    drop(router);
    let mut page = Page::new(size);
    let is_last_page = found.iter().all(|toolkit| page.add(v1::Toolkit::clone(toolkit)));
    let last = page.resources.last().filter(|_| !is_last_page);
    let next_page_token = last.map(|last| format!("{:x}-{}", last.address, last.name)).unwrap_or_default();
    v1::ListToolkitsResponse { toolkits: page.resources, next_page_token }
}

fn parse_page_token(token: &str) -> Option<(String, Address)> {
    if token.is_empty() {
        return Some((String::new(), Address(0)));
    }
    let (address, name) = token.split_once('-')?;
    Some((name.to_owned(), Address(u64::from_str_radix(address, 16).ok()?)))
}

async fn while_leading<T>(ctx: &Context, work: impl Future<Output = T>) -> Result<T, Fault> {
    ctx.leading.ended.run_until_cancelled(work).await.ok_or_else(|| ctx.shard.not_leader_error())
}

fn not_found(toolkit: &str) -> Fault {
    let message = format!("no connected participant offers toolkit {toolkit:?}; a private one needs `provider`");
    Fault::new(ErrorReason::ToolkitNotFound, message).with("toolkit", toolkit)
}

fn session_required() -> Fault {
    Fault::new(ErrorReason::SessionRequired, "toolkits belong to a session: send this request as a session frame")
}
