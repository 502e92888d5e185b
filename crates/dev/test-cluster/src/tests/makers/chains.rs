//! Makes random chains of credentials and webhooks, and compares every door with the [model](super::model).

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_client::{EventStream, UpdateKind};
use conclave_proto::v1::{Topic, WatchRoomRequest};
use http::{Request, Response};
use serde_json::{Value, json};
use tokio_util::task::AbortOnDropHandle;

use super::model::{Id, Kind, Model, Thing};
use super::text;
use crate::{DAY, PROJECT, TestCluster, WebServer, advance, in_real_time, run_for, until};

const ROOMS: [&str; 2] = ["red", "blue"];
const PARTICIPANTS: [&str; 4] = ["ada", "bob", "cy", "dee"];
const SCOPES: [&str; 2] = ["admin", "keys"];
const DAY_MS: u64 = DAY.as_millis() as u64;
/// The time in which a revocation must end open streams.
const SETTLE: Duration = Duration::from_secs(2);

struct Run {
    cluster: TestCluster,
    server: WebServer,
    model: Model,
    random: u64,
    log: Vec<String>,
}

/// What a credential has opened before a step.
struct Opened {
    id: Id,
    link: String,
    stream: AbortOnDropHandle<()>,
}

/// What a step has done to links and streams, beyond ending credentials.
enum Effect {
    None,
    /// The gateway asks the streams of this participant to come back without a room.
    NarrowedRooms(String),
    Deleted(&'static str),
    TimePassed,
}

/// `CONCLAVE_SEED` chooses the first seed. The full form tries more and longer chains.
#[test]
fn exactly_those_work_that_the_model_says() -> Result<()> {
    let first = std::env::var("CONCLAVE_SEED").map_or(Ok(1), |seed| seed.parse())?;
    let (seeds, steps) = if std::env::var_os("CONCLAVE_FULL").is_some() { (4, 60) } else { (1, 48) };
    for seed in first..first + seeds {
        // Each cluster needs its own runtime, whose clock it pauses.
        tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(run(seed, steps))?;
    }
    Ok(())
}

async fn run(seed: u64, steps: usize) -> Result<()> {
    let (cluster, server) = (TestCluster::start().await?, WebServer::start().await?);
    let mut run = Run { cluster, server, model: Model::default(), random: seed, log: Vec::new() };
    let result = Box::pin(run.all(steps)).await;
    result.with_context(|| format!("seed {seed}:\n{}", run.log.join("\n")))
}

fn ttl(lifetime_ms: Option<u64>) -> Value {
    json!(lifetime_ms.map(|ms| format!("{}s", ms / 1_000)))
}

impl Run {
    async fn all(&mut self, steps: usize) -> Result<()> {
        for room in ROOMS {
            self.add_room(room).await?;
        }
        for step in 0..steps {
            let mut effect = Effect::None;
            let mut opened = Vec::new();
            // The chains grow first.
            if step < steps / 2 || self.below(3) == 0 {
                Box::pin(self.make()).await?;
            } else {
                opened = Box::pin(self.open_all()).await?;
                effect = Box::pin(self.change()).await?;
            }
            run_for(SETTLE).await;
            if !opened.is_empty() || step + 1 == steps {
                Box::pin(self.check_doors()).await?;
                self.log.push(format!("  these work: {:?}", self.working(|_| true)));
            }
            self.check_opened(opened, &effect).await?;
        }
        Box::pin(self.check_deliveries()).await
    }

    /// SplitMix64.
    fn below(&mut self, bound: usize) -> usize {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.random ^ (self.random >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % bound as u64) as usize
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    fn working(&self, is_wanted: impl Fn(&Thing) -> bool) -> Vec<Id> {
        let ids = 0..self.model.things.len();
        ids.filter(|id| is_wanted(&self.model.things[*id]) && self.model.works(*id, self.cluster.now().0)).collect()
    }

    fn pick_working(&mut self, is_wanted: impl Fn(&Thing) -> bool) -> Option<Id> {
        let ids = self.working(is_wanted);
        (!ids.is_empty()).then(|| self.pick(&ids))
    }

    /// Sometimes returns `None`, which is the operator.
    fn pick_maker(&mut self, is_wanted: impl Fn(&Thing) -> bool) -> Option<Id> {
        self.pick_working(is_wanted).filter(|_| self.below(8) != 0)
    }

    fn secret_of(&self, id: Option<Id>) -> Result<String> {
        id.map_or_else(|| self.cluster.owner_token(PROJECT), |id| Ok(self.model.things[id].secret.clone()))
    }

    async fn add_room(&self, room: &str) -> Result<()> {
        self.cluster.add_room(room).await?;
        self.cluster.must(&format!("PUT rooms/{room}/files/a"), json!(1)).await.map(drop)
    }

    async fn mesh(&self, credential: &str, line: &str, body: Value) -> Result<(u16, Value)> {
        let (method, path) = line.split_once(' ').context("a method and a path")?;
        let request = Request::builder().method(method).uri(format!("/mesh/v1/{path}"));
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let request =
            request.header("authorization", format!("Bearer {credential}")).header("content-type", "application/json");
        let response = self.cluster.gateways[0].http(request.body(body)?).await?;
        Ok((response.status().as_u16(), serde_json::from_slice(response.body()).unwrap_or_default()))
    }

    fn draft(&mut self, kind: Kind, maker: Option<Id>, lifetime_ms: Option<u64>) -> Thing {
        let expires_ms = lifetime_ms.map_or(u64::MAX, |ms| self.cluster.now().0 + ms);
        let has_participant = matches!(kind, Kind::Token | Kind::RoomKey);
        let room = maker.filter(|_| kind != Kind::Token).map(|id| self.model.things[id].room.clone());
        Thing {
            kind,
            name: String::new(),
            secret: String::new(),
            participant: if has_participant { self.pick(&PARTICIPANTS).into() } else { String::new() },
            room: room.unwrap_or_else(|| self.pick(&ROOMS).into()),
            is_of_one_room: kind != Kind::ApiKey && (kind != Kind::Token || self.below(2) == 0),
            maker,
            rotator: None,
            lineage: self.model.things.len(),
            lifetime_ms,
            expires_ms,
            ends_ms: expires_ms,
            is_revoked: false,
            has_ended_its_made: false,
            has_lost_its_room: false,
        }
    }

    /// Adds the thing if the model allows it, and compares that with the answer.
    fn note(&mut self, mut thing: Thing, is_allowed: bool, (status, answer): (u16, Value)) -> Result<bool> {
        let (id, Thing { kind, maker, rotator, participant, room, lifetime_ms, .. }) =
            (self.model.things.len(), &thing);
        self.log.push(format!(
            "{id}: {kind:?} {participant} in {room} by {maker:?} {rotator:?} for {lifetime_ms:?}: {status}"
        ));
        ensure!(
            if is_allowed { status / 100 == 2 } else { status / 100 == 4 && status != 401 },
            "{is_allowed}: {answer}"
        );
        if is_allowed {
            let name = [&answer["apiKey"]["name"], &answer["webhook"]["name"], &answer["name"], &answer["tokenId"]];
            (thing.name, thing.secret) = (name.map(text).concat(), text(&answer["key"]) + &text(&answer["token"]));
            self.model.things.push(thing);
        }
        Ok(is_allowed)
    }

    async fn make(&mut self) -> Result<()> {
        use Kind::*;
        let kind = self.pick(&[ApiKey, ApiKey, Token, Token, RoomKey, RoomKey, RoomKey, Guest, Webhook, Webhook]);
        // Every chain needs a key at its start.
        let kind = if self.working(|thing| thing.kind == ApiKey).len() < 2 { ApiKey } else { kind };
        let maker = self.pick_maker(|maker| match kind {
            ApiKey | Token => maker.kind == ApiKey,
            Guest => !maker.is_of_one_room,
            RoomKey | Webhook => matches!(maker.kind, ApiKey | Token | RoomKey),
        });
        let lifetime_ms = match kind {
            ApiKey | RoomKey => (self.below(5) == 0).then(|| self.pick(&[2, 9]) * DAY_MS),
            Token => Some(self.pick(&[DAY_MS, 300 * DAY_MS])),
            Guest => self.pick(&[None, Some(DAY_MS)]),
            Webhook => None,
        };
        let (thing, id) = (self.draft(kind, maker, lifetime_ms), self.model.things.len());
        let (room, participant, ttl) = (&thing.room, &thing.participant, ttl(lifetime_ms));
        let (line, body) = match kind {
            ApiKey => ("POST projects/default/apiKeys".into(), json!({"ttl": ttl})),
            Token => {
                let room = if thing.is_of_one_room { room.as_str() } else { "" };
                (
                    "POST projects/default/tokens".into(),
                    json!({"participant": participant, "room": room, "scopes": SCOPES, "ttl": ttl}),
                )
            }
            RoomKey => {
                (format!("POST rooms/{room}/keys"), json!({"participant": participant, "scopes": SCOPES, "ttl": ttl}))
            }
            Webhook => {
                let settings = json!({"url": format!("{}/{id}", self.server.url), "events": ["file.deleted"]});
                (format!("POST rooms/{room}/webhooks/w{id}"), json!({"settings": settings}))
            }
            Guest => return Box::pin(self.invite(thing)).await,
        };
        let is_allowed = kind == Token || self.model.may_make(maker, (kind != Webhook).then_some(thing.expires_ms));
        let answer = self.cluster.ask(&self.secret_of(maker)?, &line, body).await?;
        self.note(thing, is_allowed, answer).map(drop)
    }

    async fn invite(&mut self, mut guest: Thing) -> Result<()> {
        let account = self.secret_of(guest.maker)?;
        guest.room = format!("team-{}", self.log.len());
        let (status, answer) = self.mesh(&account, "POST meshworks", json!({"name": guest.room})).await?;
        ensure!(status / 100 == 2, "a team: {answer}");
        let invite = json!({"agent": "helper", "days": 1, "key_days": guest.lifetime_ms.map(|ms| ms / DAY_MS)});
        let mut answer = self.mesh(&account, &format!("POST meshworks/{}/invites", guest.room), invite).await?;
        if answer.0 / 100 == 2 {
            answer = self.mesh("none", "POST join", json!({"invite": answer.1["invite"]})).await?;
        }
        // The guest may join on the invite's last day.
        let is_allowed = self.model.may_make(guest.maker, Some(guest.expires_ms.saturating_add(DAY_MS)));
        self.note(guest, is_allowed, answer).map(drop)
    }

    async fn change(&mut self) -> Result<Effect> {
        let keeps = self.below(4) == 0;
        match self.below(16) {
            0..=3 => self.rotate().await?,
            4..=8 => self.revoke(keeps).await?,
            9..=11 => return self.revoke_participant(keeps).await,
            12..=13 => self.restore().await?,
            14 => {
                // After 30 days, the records of ended keys are dropped.
                let days = self.pick(&[1, 3, 31]);
                self.log.push(format!("{days} days pass"));
                advance(days * DAY).await;
                until("the cluster", async || self.cluster.get("rooms/red").await).await?;
                return Ok(Effect::TimePassed);
            }
            _ => {
                let room = self.pick(&ROOMS);
                self.log.push(format!("{room} is deleted and created"));
                self.cluster.must(&format!("DELETE rooms/{room}"), Value::Null).await?;
                self.add_room(room).await?;
                self.model
                    .things
                    .iter_mut()
                    .for_each(|thing| thing.has_lost_its_room |= thing.is_of_one_room && thing.room == room);
                return Ok(Effect::Deleted(room));
            }
        }
        Ok(Effect::None)
    }

    async fn rotate(&mut self) -> Result<()> {
        let Some(id) = self.pick_working(|thing| thing.kind == Kind::ApiKey) else { return Ok(()) };
        let other = self.pick_maker(|thing| thing.kind == Kind::ApiKey);
        let (old, caller, overlap_ms) =
            (self.model.things[id].clone(), self.pick(&[other, Some(id), None]), self.pick(&[0, 2 * DAY_MS]));
        let mut new = self.draft(Kind::ApiKey, old.maker, old.lifetime_ms);
        let own = caller.map(|id| &self.model.things[id]).filter(|caller| caller.lineage == old.lineage);
        new.rotator = own.map_or(caller, |caller| caller.rotator);
        if !self.model.things[old.lineage].has_ended_its_made {
            new.lineage = old.lineage;
        }
        self.log.push(format!("{caller:?} rotates {id} with an overlap of {overlap_ms}"));
        let (line, body) = (format!("POST {}:rotate", old.name), json!({"overlap": ttl(Some(overlap_ms))}));
        let (is_allowed, ends_ms) =
            (self.model.may_make(caller, Some(new.expires_ms)), self.cluster.now().0 + overlap_ms);
        let answer = self.cluster.ask(&self.secret_of(caller)?, &line, body).await?;
        if self.note(new, is_allowed, answer)? {
            let old = &mut self.model.things[id];
            (old.ends_ms, old.is_revoked) = (old.ends_ms.min(ends_ms), overlap_ms == 0);
        }
        Ok(())
    }

    async fn revoke(&mut self, keeps: bool) -> Result<()> {
        let Some(id) = self.pick_working(|thing| matches!(thing.kind, Kind::ApiKey | Kind::Token | Kind::RoomKey))
        else {
            return Ok(());
        };
        self.log.push(format!("{id} is revoked, keeps: {keeps}"));
        let Thing { kind, name, secret, lineage, .. } = self.model.things[id].clone();
        match kind {
            Kind::Token => {
                self.cluster
                    .must("POST projects/default/tokens:revoke", json!({"token": secret, "keepMade": keeps}))
                    .await?
            }
            _ => self.cluster.must(&format!("DELETE {name}?keepMade={keeps}"), Value::Null).await?,
        };
        self.model.things[id].is_revoked = true;
        self.model.things[lineage].has_ended_its_made |= !keeps && self.model.rotations(lineage).last() == Some(id);
        Ok(())
    }

    async fn revoke_participant(&mut self, keeps: bool) -> Result<Effect> {
        let (participant, room) = (self.pick(&PARTICIPANTS), self.pick(&["", "", ROOMS[0], ROOMS[1]]));
        self.log.push(format!("{participant} is revoked in {room:?}, keeps: {keeps}"));
        self.call_for_participant("revoke", participant, room, json!({"keepMade": keeps})).await?;
        *self.model.revoked.entry((participant.into(), room.into())).or_default() |= !keeps;
        Ok(if room.is_empty() { Effect::None } else { Effect::NarrowedRooms(participant.into()) })
    }

    async fn restore(&mut self) -> Result<()> {
        if let Some(((participant, room), _)) = self.model.revoked.pop_first() {
            self.log.push(format!("{participant} is restored in {room:?}"));
            self.call_for_participant("restore", &participant, &room, json!({})).await?;
        }
        if let Some(token) = self.model.things.iter_mut().find(|thing| thing.kind == Kind::Token && thing.is_revoked) {
            self.log.push(format!("{} is restored", token.lineage));
            self.cluster.must("POST projects/default/tokens:restore", json!({"tokenId": token.name})).await?;
            (token.is_revoked, token.has_ended_its_made) = (false, false);
        }
        Ok(())
    }

    async fn call_for_participant(&self, verb: &str, participant: &str, room: &str, mut body: Value) -> Result<Value> {
        body["participant"] = json!(participant);
        if !room.is_empty() {
            body["room"] = json!(room);
        }
        let collection = if room.is_empty() { "participants" } else { "rooms" };
        self.cluster.must(&format!("POST projects/default/{collection}:{verb}"), body).await
    }

    async fn check_doors(&self) -> Result<()> {
        for (id, Thing { kind, name, secret, room, has_lost_its_room, .. }) in self.model.things.iter().enumerate() {
            let works = self.model.works(id, self.cluster.now().0);
            let mut doors = Vec::new();
            match kind {
                Kind::Webhook if *has_lost_its_room => {}
                Kind::Webhook => {
                    let paused = self.cluster.get(name).await?["webhook"]["settings"]["paused"] == true;
                    doors.push(("its state", if paused { 403 } else { 200 }));
                }
                Kind::Guest => doors.push(("/v1", self.cluster.status(secret, "caller").await?)),
                _ => doors.push(("/v1", self.cluster.status(secret, &format!("rooms/{room}")).await?)),
            }
            // This door names no room, so a token that has lost one still passes it.
            if matches!(kind, Kind::ApiKey | Kind::RoomKey | Kind::Guest) {
                doors.push(("/mesh", self.mesh(secret, "GET me", Value::Null).await?.0));
            }
            for (door, status) in doors {
                ensure!(
                    if works { status == 200 } else { matches!(status, 401 | 403) },
                    "{id} works: {works}, but {door} says {status}"
                );
            }
        }
        Ok(())
    }

    async fn open_all(&self) -> Result<Vec<Opened>> {
        let mut opened = Vec::new();
        for id in self.working(|thing| matches!(thing.kind, Kind::ApiKey | Kind::Token | Kind::RoomKey)) {
            let Thing { secret, room, .. } = &self.model.things[id];
            let signed = self.cluster.must_as(secret, &format!("POST rooms/{room}/files/a:sign"), json!({})).await?;
            let request = WatchRoomRequest {
                name: format!("rooms/{room}"),
                topics: vec![Topic::State.into()],
                after_revision: 0,
            };
            let mut stream = EventStream::open(&self.cluster.gateways[0].client(secret)?, request).await?;
            while !matches!(stream.next().await.context("an open stream")??.kind, UpdateKind::Live(_)) {}
            let stream = tokio::spawn(async move { while let Some(Ok(_)) = stream.next().await {} });
            opened.push(Opened { id, link: text(&signed["signature"]), stream: AbortOnDropHandle::new(stream) });
        }
        Ok(opened)
    }

    async fn check_opened(&self, opened: Vec<Opened>, effect: &Effect) -> Result<()> {
        for Opened { id, link, stream } in opened.into_iter().filter(|_| !matches!(effect, Effect::TimePassed)) {
            let thing = &self.model.things[id];
            let works = self.model.works(id, self.cluster.now().0)
                && !matches!(effect, Effect::Deleted(room) if *room == thing.room);
            let status = self.cluster.status(&link, &format!("rooms/{}/files/a", thing.room)).await?;
            ensure!(status == if works { 200 } else { 401 }, "{id} works: {works}, but its link gets {status}");
            let may_reconnect =
                matches!(effect, Effect::NarrowedRooms(name) if *name == thing.participant && !thing.is_of_one_room);
            ensure!(may_reconnect || stream.is_finished() != works, "{id} works: {works}, but its stream disagrees");
        }
        Ok(())
    }

    /// Causes one event in each room. A paused webhook must record it as failed, without a request.
    async fn check_deliveries(&self) -> Result<()> {
        let working = self.working(|thing| thing.kind == Kind::Webhook);
        let mut expected: BTreeSet<_> = working.iter().map(|id| format!("/{id}")).collect();
        in_real_time(async {
            for room in ROOMS {
                self.cluster.must(&format!("DELETE rooms/{room}/files/a"), Value::Null).await?;
            }
            while !expected.is_empty() {
                let request = self.server.answer(Response::new("")).await?;
                ensure!(expected.remove(request.uri().path()), "{} got an event", request.uri());
            }
            let webhooks = self.model.things.iter().enumerate();
            for (id, webhook) in webhooks.filter(|(_, thing)| thing.kind == Kind::Webhook && !thing.has_lost_its_room) {
                let delivery = self.cluster.wait_for(1, &format!("{}/deliveries", webhook.name)).await?.remove(0);
                let is_held = text(&delivery["attempts"][0]["error"]).contains("maker is revoked");
                ensure!(is_held != working.contains(&id), "{id}: {delivery}");
            }
            Ok(())
        })
        .await
    }
}
