//! Creates, deletes, restores and purges at random, while the clock jumps and the host fails, and compares the cluster
//! with a model. `TRASH_SEEDS=FIRST..END` chooses other seeds.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::{DAY, HOUR, MINUTE, PROJECT, TestCluster, advance, run_for, until};

const STEPS: usize = 120;
const ROOMS: [&str; 2] = ["a", "b"];
/// The first two are files, and the others documents.
const PATHS: [&str; 4] = ["f", "dir/f", "d", "dir/d"];
/// The clock moves in jumps of 50 hours, so no entry is within an hour of the end of its week.
const JUMPS_PER_PERIOD: u32 = 4;

#[derive(Default, Clone)]
struct Room {
    /// The text of a state entry, which tells the rooms of one name apart.
    mark: String,
    content: BTreeMap<&'static str, String>,
    trash: Vec<Entry<(&'static str, String)>>,
}

#[derive(Clone)]
struct Entry<T> {
    id: String,
    jumps_left: u32,
    kept: T,
}

struct Run {
    cluster: TestCluster,
    random: u64,
    rooms: BTreeMap<&'static str, Room>,
    deleted: BTreeMap<&'static str, Vec<Entry<Room>>>,
    /// Every text that was written.
    texts: Vec<String>,
}

#[tokio::test]
async fn what_comes_back_equals_what_was_deleted_and_what_was_purged_is_nowhere() -> Result<()> {
    let seeds = std::env::var("TRASH_SEEDS").unwrap_or_else(|_| "0..1".into());
    let (first, end) = seeds.split_once("..").context("TRASH_SEEDS must be FIRST..END")?;
    let mut cluster = TestCluster::start().await?;
    for seed in first.parse::<u64>()?..end.parse()? {
        let mut run =
            Run { cluster, random: seed, rooms: BTreeMap::new(), deleted: BTreeMap::new(), texts: Vec::new() };
        Box::pin(run.all_steps()).await.with_context(|| format!("seed {seed}"))?;
        cluster = run.cluster;
    }
    Ok(())
}

impl Run {
    async fn all_steps(&mut self) -> Result<()> {
        for step in 0..STEPS {
            let name = ROOMS[self.below(ROOMS.len())];
            Box::pin(self.step(name)).await.with_context(|| format!("step {step}"))?;
            self.compare(name).await.with_context(|| format!("after step {step}"))?;
        }
        self.compare_store().await?;
        for name in std::mem::take(&mut self.rooms).into_keys() {
            self.cluster.discard(&format!("rooms/{name}")).await?;
        }
        self.cluster.must("POST rooms/-/trash:purge", json!({"filter": {}})).await?;
        self.deleted.clear();
        self.compare_store().await
    }

    async fn step(&mut self, name: &'static str) -> Result<()> {
        let path = PATHS[self.below(PATHS.len())];
        match (self.below(24), self.rooms.get(name).map(|room| room.content.contains_key(path))) {
            (0, _) => self.jump().await,
            (1, _) => self.fail_over().await,
            (2, _) | (3..=11, None) => self.change_room_entry(name).await,
            (_, None) => self.create_room(name).await,
            (3..=5, Some(_)) => self.delete_room(name).await,
            (6..=11, Some(_)) => self.change_entry(name).await,
            (_, Some(true)) => self.delete(name, path).await,
            (_, Some(false)) => self.write(name, path).await,
        }
    }

    async fn create_room(&mut self, name: &'static str) -> Result<()> {
        let mark = self.new_text();
        self.cluster.add_room(name).await?;
        self.cluster.must(&format!("PUT rooms/{name}/state/mark"), json!({"headers": {"mark": mark}})).await?;
        self.rooms.insert(name, Room { mark, ..Room::default() });
        Ok(())
    }

    async fn write(&mut self, name: &'static str, path: &'static str) -> Result<()> {
        let (text, resource) = (self.new_text(), resource(name, path));
        match is_file(path) {
            true => self.cluster.must(&format!("PUT {resource}"), json!(text)).await?,
            false => {
                let edit = json!({"root": "t", "edits": [{"insert": text}]});
                self.cluster.must(&format!("POST {resource}:edit"), edit).await?
            }
        };
        self.rooms.entry(name).or_default().content.insert(path, text);
        Ok(())
    }

    async fn delete(&mut self, name: &'static str, path: &'static str) -> Result<()> {
        let id = self.cluster.discard(&resource(name, path)).await?;
        let room = self.rooms.entry(name).or_default();
        let text = room.content.remove(path).context("no content")?;
        room.trash.push(Entry { id, jumps_left: JUMPS_PER_PERIOD, kept: (path, text) });
        Ok(())
    }

    async fn delete_room(&mut self, name: &'static str) -> Result<()> {
        let id = self.cluster.discard(&format!("rooms/{name}")).await?;
        let kept = self.rooms.remove(name).context("no room")?;
        self.deleted.entry(name).or_default().push(Entry { id, jumps_left: JUMPS_PER_PERIOD, kept });
        Ok(())
    }

    async fn change_entry(&mut self, name: &'static str) -> Result<()> {
        let Some(index) = self.choose(self.rooms[name].trash.len()) else { return Ok(()) };
        let Entry { id, kept: (path, text), .. } = self.rooms[name].trash[index].clone();
        if self.below(4) == 0 {
            self.purge(name, &id).await?;
        } else {
            let is_taken = self.rooms[name].content.contains_key(path);
            let refusal = is_taken.then_some(if is_file(path) { "PATH_CONFLICT" } else { "DOCUMENT_EXISTS" });
            self.expect(&format!("POST rooms/{name}/trash:restore"), json!({"filter": {"id": id}}), refusal).await?;
            if is_taken {
                return Ok(());
            }
            self.rooms.entry(name).or_default().content.insert(path, text);
        }
        self.rooms.entry(name).or_default().trash.remove(index);
        Ok(())
    }

    async fn change_room_entry(&mut self, name: &'static str) -> Result<()> {
        let Some(index) = self.choose(self.deleted.get(name).map_or(0, Vec::len)) else { return Ok(()) };
        let Entry { id, kept, .. } = self.deleted[name][index].clone();
        if self.below(4) == 0 {
            self.purge(name, &id).await?;
        } else {
            let refusal = self.rooms.contains_key(name).then_some("ROOM_EXISTS");
            self.expect(&format!("POST rooms/{name}:undelete"), json!({"trashId": id}), refusal).await?;
            if refusal.is_some() {
                return Ok(());
            }
            self.rooms.insert(name, kept);
        }
        self.deleted.entry(name).or_default().remove(index);
        Ok(())
    }

    async fn purge(&self, name: &str, id: &str) -> Result<()> {
        let answer =
            self.cluster.must(&format!("POST rooms/{name}/trash:purge"), json!({"filter": {"id": id}})).await?;
        ensure!(answer["purgedCount"] == "1", "{answer}");
        let restore = format!("POST rooms/{name}/trash:restore");
        self.expect(&restore, json!({"filter": {"id": id}}), Some("TRASH_ENTRY_NOT_FOUND")).await
    }

    async fn jump(&mut self) -> Result<()> {
        fn age<T>(entries: &mut Vec<Entry<T>>) {
            entries.iter_mut().for_each(|entry| entry.jumps_left -= 1);
            entries.retain(|entry| entry.jumps_left > 0);
        }
        self.deleted.values_mut().for_each(age);
        let deleted = self.deleted.values_mut().flatten().map(|entry| &mut entry.kept);
        self.rooms.values_mut().chain(deleted).for_each(|room| age(&mut room.trash));
        advance(2 * DAY + 2 * HOUR).await;
        self.compare_store().await
    }

    async fn fail_over(&mut self) -> Result<()> {
        self.cluster.fail_over().await?;
        until("the host", async || self.cluster.trash_of("-").await).await.map(drop)
    }

    /// Compares what reads and listings show under one name.
    async fn compare(&self, name: &str) -> Result<()> {
        let room = self.rooms.get(name);
        let (owner, mark) = (self.cluster.owner_token(PROJECT)?, format!("rooms/{name}/state/mark"));
        let reads = PATHS.map(|path| (resource(name, path), room.and_then(|room| room.content.get(path))));
        for (resource, text) in reads.into_iter().chain([(mark, room.map(|room| &room.mark))]) {
            let (status, answer) = self.cluster.ask(&owner, &format!("GET {resource}"), Value::Null).await?;
            let is_right = text.map_or(status == 404, |text| answer.to_string().contains(text));
            ensure!(is_right, "{resource} should be {text:?}: {answer}");
        }
        let inside = room.into_iter().flat_map(|room| &room.trash).map(|entry| &entry.id);
        let mut ids: Vec<_> =
            self.deleted.get(name).into_iter().flatten().map(|entry| &entry.id).chain(inside).collect();
        ids.sort_by_key(|id| std::cmp::Reverse(id.parse::<u64>().ok()));
        let page = self.cluster.get(&format!("rooms/{name}/trash")).await?;
        let listed: Vec<_> = page["entries"].as_array().into_iter().flatten().map(|entry| &entry["id"]).collect();
        ensure!(json!(listed) == json!(ids), "the trash should hold {ids:?}: {page}");
        Ok(())
    }

    /// Checks that the store, which a backup copies, holds exactly the texts of the model.
    async fn compare_store(&self) -> Result<()> {
        let rooms = self.rooms.values().chain(self.deleted.values().flatten().map(|entry| &entry.kept));
        let kept: Vec<_> = rooms
            .flat_map(|room| {
                room.content.values().chain(room.trash.iter().map(|entry| &entry.kept.1)).chain([&room.mark])
            })
            .collect();
        run_for(MINUTE / 20).await;
        until("the store", async || {
            let wrong = self.texts.iter().find(|text| self.cluster.stores(text) != kept.contains(text));
            ensure!(wrong.is_none(), "{wrong:?}; the model has {kept:?}");
            Ok(())
        })
        .await
    }

    async fn expect(&self, line: &str, body: Value, refusal: Option<&str>) -> Result<()> {
        let verdict = self.cluster.verdict_of_owner(line, body).await?;
        ensure!(verdict == refusal.unwrap_or("OK"), "{line}: {verdict}");
        Ok(())
    }

    fn new_text(&mut self) -> String {
        let text = format!("text-{:x}", self.below(usize::MAX));
        self.texts.push(text.clone());
        text
    }

    fn choose(&mut self, count: usize) -> Option<usize> {
        (count > 0).then(|| self.below(count))
    }

    /// Draws from a linear congruential generator, whose low bits are weak.
    fn below(&mut self, end: usize) -> usize {
        self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.random >> 24) as usize % end
    }
}

fn is_file(path: &str) -> bool {
    path.ends_with('f')
}

fn resource(room: &str, path: &str) -> String {
    format!("rooms/{room}/{}/{path}", if is_file(path) { "files" } else { "documents" })
}
