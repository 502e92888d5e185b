//! Keeps the HNSW graphs of vector indexes, with the library USearch.
//!
//! A graph is a cache. It holds at least the newest version's vectors up to some row, and searches add later rows, so
//! writes never wait for it. A stored copy spares another table server from building it again.
//!
//! Rows with equal vectors share one node, because many equal nodes link only to each other, and trap a search.

mod members;

use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};
use std::fmt::Display;
use std::io::{self, Read, Write};
use std::panic::resume_unwind;
use std::thread;
use std::time::{Duration, Instant};

use arrow_schema::DataType;
use conclave_proto::v1::table_index::Metric;
use members::{Members, ZERO, key_of};
use rusqlite::params;
use tempfile::NamedTempFile;
use usearch::{IndexOptions, MetricKind, ScalarKind};

use super::expression::Ranking;
use super::indexes::Index;
use super::scan::{Among, Rows, Scan};
use super::table::Table;
use super::vector::{distance, each_vector};
use crate::{Error, Result, Store};

/// HNSW's `M` and `efConstruction`.
const NEIGHBOURS: usize = 16;
const BUILD_EFFORT: usize = 128;
/// Time that a search spends on adding rows. It compares the remaining ones directly.
const EXTEND_TIME: Duration = Duration::from_millis(500);
/// A graph is stored again once the copy lacks one in this many of its vectors.
const STALE_SHARE: usize = 10;
const PIECE_BYTES: u64 = 1 << 20;
/// Maximum number of threads that add vectors. The engines of other rooms share the cores.
const MAX_THREADS: usize = 4;
/// A smaller graph is built quickly by one thread, and then depends only on its rows.
const MIN_VECTORS_FOR_THREADS: usize = 2_000;
const MIN_VECTORS_PER_THREAD: usize = 8;
/// A copy from 0.3.0 is not used if it has one vector more often than this.
const MAX_EQUAL_NODES: usize = 4;

/// The loaded graphs of a table, by the id of the index.
#[derive(Default)]
struct Graphs(HashMap<i64, Graph>);

struct Graph {
    vectors: usearch::Index,
    members: Members,
    /// Number of vectors in the stored copy.
    stored: usize,
}

/// Returns the rows of up to `count` near vectors, and the last row that the graph covers.
pub fn nearest(newest: &Table, index: &Index, vector: &[f32], count: usize) -> Result<(Ranking, i64)> {
    let cache = newest.database.cache::<Graphs>();
    let mut graphs = cache.lock();
    let graph = graphs.get(newest, index)?;
    graph.extend(newest, index)?;
    let Graph { vectors, members, .. } = graph;
    let mut nodes = Vec::new();
    if vectors.size() > 0 {
        vectors.change_expansion_search(count);
        let found = vectors.filtered_search(vector, count, |key| members.has(key)).map_err(failed)?;
        nodes.extend(found.keys.into_iter().zip(found.distances));
    }
    if members.has(ZERO) {
        let to_zero = distance(index.description.metric(), vector, &vec![0.0; vector.len()]);
        nodes.insert(nodes.partition_point(|(_, distance)| *distance < to_zero), (ZERO, to_zero));
        nodes.truncate(count);
    }
    let rows = nodes.into_iter().flat_map(|(key, distance)| members.rows(key).map(move |id| (id, distance)));
    Ok((rows.collect(), members.last_row))
}

/// Adds all rows to the graph, and renews a stale copy.
pub fn refresh(store: &mut Store, newest: &Table, index: &Index) -> Result<()> {
    let cache = newest.database.cache::<Graphs>();
    let mut graphs = cache.lock();
    let graph = graphs.get(newest, index)?;
    while graph.members.last_row < newest.version.last_row {
        graph.extend(newest, index)?;
        store.restart_clock()?;
    }
    if graph.stored == 0 || (graph.vectors.size() - graph.stored) * STALE_SHARE > graph.vectors.size() {
        graph.save(newest, index)?;
    }
    Ok(())
}

pub fn remove(table: &Table, index: &Index) -> Result<()> {
    table.database.cache::<Graphs>().lock().0.remove(&index.id);
    delete_copy(table, index)
}

impl Graphs {
    /// Returns the graph of an index, which starts again once most of its rows are removed.
    fn get(&mut self, newest: &Table, index: &Index) -> Result<&mut Graph> {
        let graph = match self.0.entry(index.id) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(Graph::load(newest, index)?),
        };
        if graph.vectors.size() as i64 > 2 * newest.version.row_count {
            *graph = Graph::new(index)?;
        }
        graph.members.drop_removed(newest)?;
        Ok(graph)
    }
}

impl Graph {
    fn new(index: &Index) -> Result<Graph> {
        let DataType::FixedSizeList(_, size) = index.column.data_type() else {
            return Err(Error::invalid("index.column", "must hold vectors"));
        };
        let options = IndexOptions {
            dimensions: *size as usize,
            metric: match index.description.metric() {
                Metric::L2 | Metric::Unspecified => MetricKind::L2sq,
                Metric::Cosine => MetricKind::Cos,
                Metric::Dot => MetricKind::IP,
            },
            quantization: ScalarKind::F32,
            connectivity: NEIGHBOURS,
            expansion_add: BUILD_EFFORT,
            ..IndexOptions::default()
        };
        Ok(Graph { vectors: usearch::Index::new(&options).map_err(failed)?, members: Members::default(), stored: 0 })
    }

    /// Reads the stored copy. Without one that this version of the library can read, the graph starts empty.
    ///
    /// Copies lie under the negative id of their index. Those of 0.3.0 lie under the id, and have the ids of rows as
    /// keys.
    fn load(table: &Table, index: &Index) -> Result<Graph> {
        let connection = table.database.lock();
        let sql = "SELECT iif(index_id > 0, last_row, 0), piece FROM graphs
            WHERE index_id = (SELECT min(index_id) FROM graphs WHERE abs(index_id) = ?1) ORDER BY rowid";
        let mut statement = connection.prepare(sql)?;
        let mut rows = statement.query([index.id])?;
        let mut last_old_key = None;
        let mut graph = Graph::new(index)?;
        // A buffer instead of the file would double the memory that the graph needs.
        let mut copy = NamedTempFile::new()?;
        while let Some(row) = rows.next()? {
            last_old_key = Some(row.get::<_, i64>(0)? as u64);
            copy.write_all(&row.get::<_, Vec<u8>>(1)?)?;
        }
        let Some(last_old_key) = last_old_key else { return Ok(graph) };
        if graph.vectors.load(&copy.path().to_string_lossy()).is_err() {
            return Graph::new(index);
        }
        graph.stored = graph.vectors.size();
        graph.reserve(graph.stored)?;
        if graph.replace_old_keys(last_old_key)? { Ok(graph) } else { Graph::new(index) }
    }

    /// Returns false if equal vectors may have spoilt the graph.
    fn replace_old_keys(&self, last: u64) -> Result<bool> {
        let mut counts: HashMap<u64, usize> = HashMap::new();
        let mut vector = vec![0.0_f32; self.vectors.dimensions()];
        for id in (1..=last).filter(|id| self.vectors.contains(*id)) {
            self.vectors.get(id, &mut vector).map_err(failed)?;
            let key = key_of(&vector);
            let count = counts.entry(key).or_default();
            *count += 1;
            if key == ZERO || *count > MAX_EQUAL_NODES {
                return Ok(false);
            }
            if *count == 1 {
                self.vectors.rename(id, key).map_err(failed)?;
            }
        }
        Ok(true)
    }

    fn save(&mut self, table: &Table, index: &Index) -> Result<()> {
        delete_copy(table, index)?;
        self.stored = self.vectors.size();
        if self.stored == 0 {
            return Ok(());
        }
        let copy = NamedTempFile::new()?;
        self.vectors.save(&copy.path().to_string_lossy()).map_err(io::Error::other)?;
        let mut piece = Vec::new();
        while copy.as_file().take(PIECE_BYTES).read_to_end(&mut piece)? > 0 {
            table
                .execute("INSERT INTO graphs VALUES (?1, ?2, ?3)", params![-index.id, self.members.last_row, piece])?;
            piece.clear();
        }
        Ok(())
    }

    /// Adds missing rows for about [`EXTEND_TIME`].
    fn extend(&mut self, newest: &Table, index: &Index) -> Result<()> {
        let start = Instant::now();
        for rows in Scan::new(newest, std::slice::from_ref(&index.column), Among::After(self.members.last_row)) {
            let rows = rows?;
            self.add(&rows)?;
            self.members.last_row = rows.ids.last().copied().unwrap_or(self.members.last_row);
            if start.elapsed() > EXTEND_TIME {
                return Ok(());
            }
        }
        self.members.last_row = newest.version.last_row;
        Ok(())
    }

    fn add(&mut self, rows: &Rows) -> Result<()> {
        let needed = self.vectors.size() + rows.ids.len();
        if needed > self.vectors.capacity() {
            self.reserve(2 * needed)?;
        }
        let mut seen = HashSet::new();
        let mut missing: Vec<(u64, Vec<f32>)> = Vec::new();
        each_vector(rows, self.vectors.dimensions(), &mut |id, vector| {
            if vector.iter().all(|number| number.is_finite()) {
                let key = key_of(vector);
                self.members.add(id, key);
                if key != ZERO && !self.vectors.contains(key) && seen.insert(key) {
                    missing.push((key, vector.to_vec()));
                }
            }
            Ok(())
        })?;
        if self.vectors.size() < MIN_VECTORS_FOR_THREADS || missing.len() <= MIN_VECTORS_PER_THREAD {
            return self.add_each(&missing);
        }
        self.add_in_parallel(&missing)
    }

    fn add_in_parallel(&self, vectors: &[(u64, Vec<f32>)]) -> Result<()> {
        let threads = MAX_THREADS.min(*crate::confinement::CORES);
        thread::scope(|scope| -> Result<()> {
            let mut running = Vec::new();
            for share in vectors.chunks(vectors.len().div_ceil(threads).max(MIN_VECTORS_PER_THREAD)) {
                running.push(thread::Builder::new().spawn_scoped(scope, move || self.add_each(share)).map_err(failed)?);
            }
            running.into_iter().try_for_each(|thread| thread.join().unwrap_or_else(|panic| resume_unwind(panic)))
        })
    }

    fn add_each(&self, vectors: &[(u64, Vec<f32>)]) -> Result<()> {
        vectors.iter().try_for_each(|(key, vector)| self.vectors.add(*key, vector.as_slice()).map_err(failed))
    }

    fn reserve(&self, capacity: usize) -> Result<()> {
        self.vectors.reserve_capacity_and_threads(capacity, MAX_THREADS).map_err(failed)
    }
}

fn delete_copy(table: &Table, index: &Index) -> Result<()> {
    table.execute("DELETE FROM graphs WHERE abs(index_id) = ?1", [index.id]).map(drop)
}

fn failed(error: impl Display) -> Error {
    Error::limit("memory", format!("the vector index failed: {error}; raise tables.memory_mib, or delete the index"))
}
