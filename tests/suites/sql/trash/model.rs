//! Creates, deletes, restores and purges at random, while entries expire and the room changes its owner.
//!
//! `CONCLAVE_SEED` repeats a run.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;

use anyhow::{Result, ensure};
use conclave_client::{Client, ClientError};
use conclave_proto::v1::{self, ErrorReason, TrashKind};
use conclave_tests::claims::within;
use conclave_tests::scale::small_or_full;
use conclave_tests::table_server::TableServer;
use conclave_workload::dice::{Dice, choose_and_print_seed};
use conclave_workload::patience::eventually;

use super::{Fixture, LAB, SETTINGS, WEEK, list, refused};

const OWNERS: usize = 3;
const KINDS: [TrashKind; 3] = [TrashKind::Database, TrashKind::Table, TrashKind::Memory];
const PATHS: [&str; 2] = ["a", "b"];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Name(TrashKind, &'static str);

/// The content of everything is a list of marks, each of which is written once.
struct Model {
    dice: Dice,
    live: BTreeMap<Name, Vec<String>>,
    /// The id, the name and the content of each entry, the oldest first.
    trash: Vec<(String, Name, Vec<String>)>,
    /// The ids of the entries that are gone.
    gone: Vec<String>,
    /// The last deletion with a request id, and its `trash_id`.
    deletion: Option<(Name, String, String)>,
    step: usize,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_comes_back_equals_what_was_deleted_and_the_rest_is_erased() -> Result<()> {
    within(async {
        let fixture = Fixture::start().await?;
        let dice = Dice::new(choose_and_print_seed("sql::trash"));
        let mut model = Model { dice, live: BTreeMap::new(), trash: vec![], gone: vec![], deletion: None, step: 0 };
        let mut server = TableServer::start(&fixture.cluster, &SETTINGS).await?;
        for owner in 1..=OWNERS {
            for _ in 0..small_or_full(25, 100) {
                Box::pin(model.step(&fixture)).await?;
            }
            Box::pin(model.let_one_expire(&fixture)).await?;
            if owner < OWNERS {
                let successor = TableServer::start(&fixture.cluster, &SETTINGS).await?;
                std::mem::replace(&mut server, successor).process.terminate().await?;
            }
            Box::pin(model.repeat_deletion(&fixture.client)).await?;
            fixture.expect_stored(LAB, model.live.len() + model.trash.len()).await?;
        }
        Ok(())
    })
    .await
}

impl Model {
    async fn step(&mut self, fixture: &Fixture) -> Result<()> {
        self.step += 1;
        let name = Name(*self.dice.pick(&KINDS), self.dice.pick(&PATHS));
        match self.dice.roll(10) {
            0..4 => Box::pin(self.write(&fixture.client, name)).await?,
            4..7 if self.live.contains_key(&name) => Box::pin(self.delete(&fixture.client, name)).await?,
            4..9 if !self.trash.is_empty() => Box::pin(self.restore(fixture, name.1)).await?,
            9 if !self.trash.is_empty() => {
                let (id, ..) = self.trash.remove(self.dice.roll(self.trash.len()));
                ensure!(fixture.purge(&id).await? == 1);
                self.gone.push(id);
            }
            _ if !self.gone.is_empty() => {
                refused(fixture.restore(self.dice.pick(&self.gone), "").await, ErrorReason::TrashEntryNotFound)?;
            }
            _ => {}
        }
        self.check_content(&fixture.client, name).await?;
        self.check_trash(&fixture.client).await
    }

    async fn write(&mut self, client: &Client, name: Name) -> Result<()> {
        if !self.live.contains_key(&name) {
            name.create(client).await?;
        }
        let mark = format!("mark{}x", self.step);
        // Large records are files, and lead to snapshots.
        Box::pin(name.add(client, &mark, *self.dice.pick(&[1, 1, 600_000]))).await?;
        self.live.entry(name).or_default().push(mark);
        Ok(())
    }

    async fn delete(&mut self, client: &Client, name: Name) -> Result<()> {
        let content = self.live.remove(&name).unwrap_or_default();
        let id = match self.dice.roll(6) {
            0 => {
                ensure!(name.delete(client, "", true).await?.is_empty(), "a purge has an entry");
                return Ok(());
            }
            1 | 2 if name.0 == TrashKind::Table => {
                query(client, format!("DROP TABLE {}", name.1)).await?;
                list(client).await?.swap_remove(0).id
            }
            _ => {
                let id = name.delete(client, &self.step.to_string(), false).await?;
                self.deletion = Some((name, self.step.to_string(), id.clone()));
                id
            }
        };
        self.trash.push((id, name, content));
        self.repeat_deletion(client).await
    }

    /// A repeated deletion spares whatever has the name now, and names its entry while that exists.
    async fn repeat_deletion(&self, client: &Client) -> Result<()> {
        let Some((name, request_id, id)) = &self.deletion else { return Ok(()) };
        let repeated = name.delete(client, request_id, false).await?;
        ensure!(repeated == if self.gone.contains(id) { "" } else { id }, "{repeated:?} for {id}");
        self.check_content(client, *name).await
    }

    async fn restore(&mut self, fixture: &Fixture, path: &'static str) -> Result<()> {
        let index = self.dice.roll(self.trash.len());
        let (id, former, content) = self.trash[index].clone();
        let name = Name(former.0, path);
        let restored = fixture.restore(&id, if name == former { "" } else { path }).await;
        if let Entry::Vacant(free) = self.live.entry(name) {
            restored?;
            free.insert(content);
            self.trash.remove(index);
            self.gone.push(id);
        } else {
            refused(restored, ErrorReason::RecordExists)?;
        }
        self.check_content(&fixture.client, name).await
    }

    async fn let_one_expire(&mut self, fixture: &Fixture) -> Result<()> {
        let name = Name(*self.dice.pick(&KINDS), "brief");
        self.write(&fixture.client, name).await?;
        fixture.set_period(Duration::from_millis(100)).await?;
        self.live.remove(&name);
        let id = name.delete(&fixture.client, "", false).await?;
        fixture.set_period(WEEK).await?;
        eventually("the expiry", || self.check_trash(&fixture.client)).await?;
        refused(fixture.restore(&id, "").await, ErrorReason::TrashEntryNotFound)
    }

    async fn check_content(&self, client: &Client, name: Name) -> Result<()> {
        let found = Box::pin(name.read(client)).await;
        let Some(expected) = self.live.get(&name) else {
            let is_table = name.0 == TrashKind::Table;
            return refused(found, if is_table { ErrorReason::SqlInvalid } else { ErrorReason::RecordNotFound });
        };
        let found = found?;
        let is_equal = found.matches("mark").count() == expected.len() && expected.iter().all(|m| found.contains(m));
        ensure!(is_equal, "step {}: {name:?} has {found} instead of {expected:?}", self.step);
        Ok(())
    }

    async fn check_trash(&self, client: &Client) -> Result<()> {
        let listed = list(client).await?;
        let found = BTreeMap::from_iter(listed.iter().map(|entry| (&entry.id, (entry.kind(), entry.path.as_str()))));
        let expected = BTreeMap::from_iter(self.trash.iter().map(|(id, name, _)| (id, (name.0, name.1))));
        ensure!(found == expected, "step {}: the trash has {found:?} instead of {expected:?}", self.step);
        ensure!(listed.iter().all(|entry| entry.room == LAB && entry.deleter == "ada" && entry.size_bytes > 0));
        Ok(())
    }
}

impl Name {
    fn resource(self) -> String {
        let collection = match self.0 {
            TrashKind::Database => "databases",
            TrashKind::Table => "tables",
            _ => "memories",
        };
        format!("{LAB}/{collection}/{}", self.1)
    }

    async fn create(self, client: &Client) -> Result<()> {
        let name = self.resource();
        match self.0 {
            TrashKind::Database => {
                client.call(v1::CreateDatabaseRequest { name, ..Default::default() }).await?;
                self.execute(client, "CREATE TABLE t (a, padding)".into()).await?;
            }
            TrashKind::Table => drop(query(client, format!("CREATE TABLE {} (a TEXT, padding TEXT)", self.1)).await?),
            _ => drop(client.call(v1::CreateMemoryRequest { name, ..Default::default() }).await?),
        }
        Ok(())
    }

    async fn add(self, client: &Client, mark: &str, bytes: usize) -> Result<String, ClientError> {
        match self.0 {
            TrashKind::Database => {
                self.execute(client, format!("INSERT INTO t VALUES ('{mark}', randomblob({bytes}))")).await
            }
            TrashKind::Table => {
                query(client, format!("INSERT INTO {} VALUES ('{mark}', repeat('p', {bytes}))", self.1)).await
            }
            _ => {
                let records_json = format!(r#"[{{"name": "{}", "text": "{mark}"}}]"#, &mark[4..]);
                let upsert =
                    v1::UpsertMemoryRecordsRequest { name: self.resource(), records_json, ..Default::default() };
                client.call(upsert).await.map(|_| String::new())
            }
        }
    }

    /// Returns a text with all marks.
    async fn read(self, client: &Client) -> Result<String, ClientError> {
        match self.0 {
            TrashKind::Database => {
                self.execute(client, "SELECT a FROM t, pragma_integrity_check WHERE integrity_check = 'ok'".into())
                    .await
            }
            TrashKind::Table => query(client, format!("SELECT a FROM {}", self.1)).await,
            _ => {
                let listing = v1::ListMemoryRecordsRequest { name: self.resource(), ..Default::default() };
                Ok(client.call(listing).await?.records_json.concat())
            }
        }
    }

    async fn delete(self, client: &Client, request_id: &str, purge: bool) -> Result<String> {
        let (name, request_id) = (self.resource(), request_id.to_owned());
        Ok(match self.0 {
            TrashKind::Database => {
                client.call(v1::DeleteDatabaseRequest { name, request_id, purge, etag: String::new() }).await?.trash_id
            }
            TrashKind::Table => {
                client.call(v1::DeleteTableRequest { name, request_id, purge, ..Default::default() }).await?.trash_id
            }
            _ => client.call(v1::DeleteMemoryRequest { name, request_id, purge, ..Default::default() }).await?.trash_id,
        })
    }

    async fn execute(self, client: &Client, sql: String) -> Result<String, ClientError> {
        let request = v1::ExecuteSqlRequest { name: self.resource(), ..crate::sql::request("lab", &sql) };
        Ok(format!("{:?}", client.call(request).await?.results))
    }
}

async fn query(client: &Client, sql: String) -> Result<String, ClientError> {
    let request = v1::QueryTablesRequest { parent: LAB.into(), sql, format: "csv".into(), ..Default::default() };
    Ok(String::from_utf8_lossy(&client.call(request).await?.rows.unwrap_or_default().data).into())
}
