//! Holds every method to what its descriptor declares: request ids, etags, pages, quotas and the audit.
//!
//! The test names no method. It takes each one's request from the samples that the matrix of credentials demands, and
//! sets a field by appending it. A method that a bundle can hold keeps the same contract there.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use conclave_client::{Client, ClientError};
use conclave_proto::methods::{Effect, Kind, METHODS, Method, Repeat, Scope};
use conclave_proto::v1::*;
use conclave_proto::wire::Fields;
use conclave_tests::claims::within;
use conclave_tests::raw::RawClient;
use conclave_workload::patience::eventually;
use prost::Message as _;
use prost::encoding::{string, uint32};
use prost_types::field_descriptor_proto::Label;
use prost_types::{DescriptorProto, FileDescriptorSet};

use super::fixture::{Fixture, PROJECT, refused};
use super::matrix::Way;
use super::samples;
use super::signer::Signer;

/// One method with a valid request.
struct Trial<'a> {
    method: &'a Method,
    way: Way,
    request: Bytes,
    messages: &'a BTreeMap<String, DescriptorProto>,
    raw: RawClient,
    owner: &'a Client,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_method_keeps_the_contract_that_it_declares() -> Result<()> {
    within(async {
        let fixture = Fixture::start(1).await?;
        let _tables = conclave_tests::table_server::TableServer::start(&fixture.cluster, &[]).await?;
        let token = Signer::from_key(&fixture.key)?
            .sign_with_scopes(conclave_auth::AccessibleRooms::All, &["admin", "keys", "purge", "secrets"])?;
        let (client, owner) = (fixture.user(&token).await?, fixture.user(&fixture.key).await?);
        let files = FileDescriptorSet::decode(conclave_proto::FILE_DESCRIPTOR_SET)?.file.into_iter();
        let messages =
            files.flat_map(|file| file.message_type).map(|message| (message.name().into(), message)).collect();
        owner.call(request!(CreateRoomRequest { name: "rooms/probe" })).await?;
        let mut failures = Vec::new();
        let is_for_tenants = |method: &&Method| !matches!(method.scope, Scope::System | Scope::Operator);
        let stores = |method: &&Method| {
            matches!(method.kind, Kind::Read | Kind::ReadAllShards | Kind::Write | Kind::Project | Kind::Service)
        };
        let methods = || METHODS.iter().filter(is_for_tenants).filter(stores);
        let bundled = methods().filter(|method| method.can_be_bundled()).map(|method| (method, Way::InBundle));
        let trials: Vec<_> = methods().map(|method| (method, Way::Alone)).chain(bundled).collect();
        for (index, (method, way)) in trials.into_iter().enumerate() {
            let request = samples::prepare(&fixture, &client, method, &format!("rooms/row-{index}"))
                .await
                .context(method.name)?
                .request;
            let credential = if matches!(method.scope, Scope::Project | Scope::Usage) { &fixture.key } else { &token };
            let raw = fixture.raw().await?.with_token(credential)?;
            let result = Trial { method, way, request, messages: &messages, raw, owner: &owner }.run().await;
            failures.extend(result.err().map(|error| format!("{}, {way:?}: {error:#}", method.name)));
        }
        ensure!(failures.is_empty(), "{}", failures.join("\n"));
        fixture.finish()
    })
    .await
}

impl Trial<'_> {
    async fn run(&self) -> Result<()> {
        if self.method.effect == Effect::Add {
            self.check_full_quota().await.context("a full quota")?;
        }
        if self.method.effect != Effect::Read && self.number("Request", "etag").is_some() {
            refused(self.call(&self.with("etag", "987654-321")).await?, ErrorReason::EtagMismatch)
                .context("a stale etag")?;
        }
        let before = self.count_audit_events().await?;
        let request = self.with("request_id", &format!("{}-{:?}", self.method.name, self.way));
        let answer = match self.call(&request).await? {
            // This cluster has no container engine.
            Err(ClientError { reason: Some(ErrorReason::ContainersUnsupported), .. }) => return Ok(()),
            answer => answer?,
        };
        ensure!(
            self.count_audit_events().await? - before == u64::from(self.method.is_audited),
            "the audit differs from the declaration"
        );
        match self.method.repeat {
            Repeat::RequestId | Repeat::Receipt => {
                ensure!(self.call(&request).await?? == answer, "a repeated call has another answer")
            }
            Repeat::Safe => drop(self.call(&request).await?.context("a repeated call")?),
            Repeat::Unsafe => {}
            Repeat::Unspecified => self.check_pages(&answer).await.context("pages")?,
        }
        Ok(())
    }

    async fn check_full_quota(&self) -> Result<()> {
        let quota = request!(Quota { subject: "rooms/*", stored_bytes: 0_u64 });
        self.owner.call(request!(PutQuotaRequest { parent: PROJECT, quota: quota })).await?;
        // The meter follows the cluster table in a task of its own.
        let probe = || self.owner.call(request!(PutEntryRequest { name: "rooms/probe/state/probe" }));
        eventually("the quota", || async { refused(probe().await, ErrorReason::QuotaExceeded) }).await?;
        let answer = self.call(&self.request).await?;
        self.owner.call(request!(DeleteQuotaRequest { parent: PROJECT, subject: "rooms/*" })).await?;
        eventually("the end of the quota", || async { Ok(probe().await?) }).await?;
        refused(answer, ErrorReason::QuotaExceeded)
    }

    /// Checks that pages of one element have as many elements as the first large page, and that the size is limited.
    async fn check_pages(&self, whole: &[u8]) -> Result<()> {
        let Some((size, next)) = self.number("Request", "page_size").zip(self.number("Response", "next_page_token"))
        else {
            return Ok(());
        };
        let fields = &self.messages[&format!("{}Response", self.method.name)].field;
        let list = fields.iter().find(|field| field.label() == Label::Repeated).context("no list")?.number() as u32;
        let page = async |token: &str, length: u32| {
            let mut request = self.with("page_token", token);
            uint32::encode(size, &length, &mut request);
            self.call(&request).await
        };
        ensure!(
            page("", u32::MAX).await?.is_err_and(|error| error.code == tonic::Code::InvalidArgument),
            "any size is accepted"
        );
        let (mut seen, mut token) = (Vec::new(), String::new());
        while seen.len() < values(whole, list).len() {
            let answer = page(&token, 1).await??;
            let elements = values(&answer, list);
            ensure!(
                elements.len() <= 1 && elements.iter().all(|element| !seen.contains(element)),
                "a page is too long, or repeats an element"
            );
            seen.extend(elements);
            token = String::from_utf8(values(&answer, next).concat())?;
            ensure!(!token.is_empty() || seen.len() == values(whole, list).len(), "the pages end early");
        }
        Ok(())
    }

    async fn count_audit_events(&self) -> Result<u64> {
        let list = request!(ListAuditEventsRequest { parent: PROJECT, kind: "change", page_size: 1_000_u32 });
        let events = self.owner.list_all(list, |page| page.events).await?;
        Ok(events.iter().filter(|event| event.method == self.method.name).map(|event| event.count).sum())
    }

    async fn call(&self, request: &[u8]) -> Result<Result<Bytes, ClientError>> {
        self.way.call(&self.raw, self.method, &Bytes::copy_from_slice(request)).await
    }

    /// Returns the request with a text in `field`, if it has that field.
    fn with(&self, field: &str, text: &str) -> Vec<u8> {
        let mut request = self.request.to_vec();
        if let Some(number) = self.number("Request", field) {
            string::encode(number, &text.to_owned(), &mut request);
        }
        request
    }

    fn number(&self, message: &str, name: &str) -> Option<u32> {
        let fields = &self.messages[&format!("{}{message}", self.method.name)].field;
        fields.iter().find(|field| field.name() == name).map(|field| field.number() as u32)
    }
}

fn values(message: &[u8], number: u32) -> Vec<Vec<u8>> {
    let fields = Fields::of(message).flatten().filter(|(found, _)| *found == number);
    fields.filter_map(|(_, value)| Some(value.bytes().ok()?.to_vec())).collect()
}
