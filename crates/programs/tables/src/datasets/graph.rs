//! Keeps the HNSW graphs of vector indexes, with the library USearch.
//!
//! A graph is a cache. It holds at least the newest version's vectors up to some row, and searches add later rows, so
//! writes never wait for it. A stored copy spares another table server from building it again.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::fmt::Display;
use std::io::{self, Read, Write};
use std::num::NonZero;
use std::panic::resume_unwind;
use std::thread;
use std::time::{Duration, Instant};

use arrow_schema::DataType;
use conclave_proto::v1::table_index::Metric;
use rusqlite::params;
use tempfile::NamedTempFile;
use usearch::{IndexOptions, MetricKind, ScalarKind};

use super::expression::Ranking;
use super::indexes::Index;
use super::scan::{Among, Rows, Scan};
use super::table::Table;
use super::vector::each_vector;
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

/// The loaded graphs of a table, by the id of the index.
#[derive(Default)]
struct Graphs(HashMap<i64, Graph>);

struct Graph {
    vectors: usearch::Index,
    last_row: i64,
    /// Number of vectors in the stored copy.
    stored: usize,
}

/// Returns up to `count` near rows, of which some may be removed, and the last row that the graph covers.
pub fn nearest(newest: &Table, index: &Index, vector: &[f32], count: usize) -> Result<(Ranking, i64)> {
    let cache = newest.database.cache::<Graphs>();
    let mut graphs = cache.lock();
    let graph = graphs.get(newest, index)?;
    graph.extend(newest, index)?;
    if graph.vectors.size() == 0 {
        return Ok((Vec::new(), graph.last_row));
    }
    graph.vectors.change_expansion_search(count);
    let found = graph.vectors.search(vector, count).map_err(failed)?;
    Ok((found.keys.into_iter().map(|key| key as i64).zip(found.distances).collect(), graph.last_row))
}

/// Adds all rows to the graph, and renews a stale copy.
pub fn refresh(store: &mut Store, newest: &Table, index: &Index) -> Result<()> {
    let cache = newest.database.cache::<Graphs>();
    let mut graphs = cache.lock();
    let graph = graphs.get(newest, index)?;
    while graph.last_row < newest.version.last_row {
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
        Ok(Graph { vectors: usearch::Index::new(&options).map_err(failed)?, last_row: 0, stored: 0 })
    }

    /// Reads the stored copy. Without one that this version of the library can read, the graph starts empty.
    fn load(table: &Table, index: &Index) -> Result<Graph> {
        let connection = table.database.lock();
        let mut statement =
            connection.prepare("SELECT last_row, piece FROM graphs WHERE index_id = ?1 ORDER BY rowid")?;
        let mut rows = statement.query([index.id])?;
        let mut graph = Graph::new(index)?;
        // A buffer instead of the file would double the memory that the graph needs.
        let mut copy = NamedTempFile::new()?;
        while let Some(row) = rows.next()? {
            graph.last_row = row.get(0)?;
            copy.write_all(&row.get::<_, Vec<u8>>(1)?)?;
        }
        if graph.last_row == 0 || graph.vectors.load(&copy.path().to_string_lossy()).is_err() {
            return Graph::new(index);
        }
        graph.stored = graph.vectors.size();
        graph.reserve(graph.stored)?;
        Ok(graph)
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
            table.execute("INSERT INTO graphs VALUES (?1, ?2, ?3)", params![index.id, self.last_row, piece])?;
            piece.clear();
        }
        Ok(())
    }

    /// Adds missing rows for about [`EXTEND_TIME`].
    fn extend(&mut self, newest: &Table, index: &Index) -> Result<()> {
        let start = Instant::now();
        for rows in Scan::new(newest, std::slice::from_ref(&index.column), Among::After(self.last_row)) {
            let rows = rows?;
            self.add(&rows)?;
            self.last_row = rows.ids.last().copied().unwrap_or(self.last_row);
            if start.elapsed() > EXTEND_TIME {
                return Ok(());
            }
        }
        self.last_row = newest.version.last_row;
        Ok(())
    }

    fn add(&self, rows: &Rows) -> Result<()> {
        let needed = self.vectors.size() + rows.ids.len();
        if needed > self.vectors.capacity() {
            self.reserve(2 * needed)?;
        }
        let mut missing: Vec<(u64, Vec<f32>)> = Vec::new();
        each_vector(rows, self.vectors.dimensions(), &mut |id, vector| {
            // A call that failed may have added a part of these rows.
            if vector.iter().all(|number| number.is_finite()) && !self.vectors.contains(id as u64) {
                missing.push((id as u64, vector.to_vec()));
            }
            Ok(())
        })?;
        if self.vectors.size() < MIN_VECTORS_FOR_THREADS || missing.len() <= MIN_VECTORS_PER_THREAD {
            return self.add_each(&missing);
        }
        self.add_in_parallel(&missing)
    }

    fn add_in_parallel(&self, vectors: &[(u64, Vec<f32>)]) -> Result<()> {
        let threads = thread::available_parallelism().map_or(1, NonZero::get).min(MAX_THREADS);
        thread::scope(|scope| -> Result<()> {
            let mut running = Vec::new();
            for share in vectors.chunks(vectors.len().div_ceil(threads).max(MIN_VECTORS_PER_THREAD)) {
                running.push(thread::Builder::new().spawn_scoped(scope, move || self.add_each(share)).map_err(failed)?);
            }
            running.into_iter().try_for_each(|thread| thread.join().unwrap_or_else(|panic| resume_unwind(panic)))
        })
    }

    fn add_each(&self, vectors: &[(u64, Vec<f32>)]) -> Result<()> {
        vectors.iter().try_for_each(|(id, vector)| self.vectors.add(*id, vector.as_slice()).map_err(failed))
    }

    fn reserve(&self, capacity: usize) -> Result<()> {
        self.vectors.reserve_capacity_and_threads(capacity, MAX_THREADS).map_err(failed)
    }
}

fn delete_copy(table: &Table, index: &Index) -> Result<()> {
    table.execute("DELETE FROM graphs WHERE index_id = ?1", [index.id]).map(drop)
}

fn failed(error: impl Display) -> Error {
    Error::limit("memory", format!("the vector index failed: {error}; raise tables.memory_mib, or delete the index"))
}
