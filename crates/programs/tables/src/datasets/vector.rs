//! Finds the rows that are nearest to a vector: with a graph where one helps, and otherwise by comparing all.

use arrow_array::Array;
use arrow_array::cast::AsArray;
use arrow_array::types::Float32Type;
use arrow_schema::DataType;
use conclave_proto::v1::SearchTableRequest;
use conclave_proto::v1::table_index::{Kind, Metric};

use super::expression::{Filter, Ranking};
use super::graph;
use super::indexes::{self, Index};
use super::scan::{Among, Rows, Scan};
use super::table::{Column, Table};
use crate::{Error, Result};

const DEFAULT_EFFORT: usize = 128;
/// Number of candidates beyond which a graph is not asked.
const MAX_EFFORT: usize = 4_096;
/// Factor by which the candidates grow if too few of them meet the filter.
const WIDENING: usize = 8;
/// Number of independent sums in a distance, which lets the compiler use vector instructions.
const LANES: usize = 8;

/// Returns the nearest `limit` rows with their distances.
pub fn search(filter: &Filter<'_>, request: &SearchTableRequest, limit: usize) -> Result<Ranking> {
    if !request.vector.iter().all(|number| number.is_finite()) {
        return Err(Error::invalid("vector", "must hold only finite numbers"));
    }
    if request.effort as usize > MAX_EFFORT {
        return Err(Error::invalid("effort", format!("must be at most {MAX_EFFORT}")));
    }
    let column = choose_column(filter.table, request)?;
    let index = indexes::of_kind(filter.table, Kind::Vector)?.into_iter().find(|index| index.column.id == column.id);
    let metric = match (request.metric(), &index) {
        (Metric::Unspecified, Some(index)) => index.description.metric(),
        (metric, _) => metric,
    };
    let (mut ranking, covered) = match index.filter(|index| !request.exact && index.description.metric() == metric) {
        Some(index) => approximate(filter, &index, request, limit)?.unwrap_or_default(),
        None => (Vec::new(), 0),
    };
    let mut rest = Among::After(covered);
    if !filter.selects_all() {
        rest = Among::Ids(filter.ids(rest, usize::MAX)?.into());
    }
    for rows in Scan::new(filter.table, std::slice::from_ref(column), rest) {
        each_vector(&rows?, request.vector.len(), &mut |id, vector| {
            ranking.push((id, distance(metric, &request.vector, vector)));
            Ok(())
        })?;
    }
    ranking.retain(|(_, distance)| distance.is_finite());
    ranking.sort_unstable_by(|a, b| a.1.total_cmp(&b.1).then(a.0.cmp(&b.0)));
    ranking.truncate(limit);
    Ok(ranking)
}

pub fn is_searchable(column: &Column) -> bool {
    match column.data_type() {
        DataType::FixedSizeList(item, _) | DataType::List(item) | DataType::LargeList(item) => {
            item.data_type().is_numeric()
        }
        _ => false,
    }
}

/// Takes the id and the vector of a row.
type Visit<'a> = dyn FnMut(i64, &[f32]) -> Result<()> + 'a;

/// Visits the rows whose first column holds exactly `size` numbers.
pub fn each_vector(rows: &Rows, size: usize, visit: &mut Visit<'_>) -> Result<()> {
    let data_type = DataType::new_fixed_size_list(DataType::Float32, size as i32, true);
    let lists = arrow_cast::cast(rows.batch.column(0).as_ref(), &data_type)?;
    let lists = lists.as_fixed_size_list();
    let numbers = lists.values().as_primitive::<Float32Type>();
    for (row, (id, vector)) in rows.ids.iter().zip(numbers.values().chunks_exact(size)).enumerate() {
        if lists.is_valid(row) && (numbers.null_count() == 0 || lists.value(row).null_count() == 0) {
            visit(*id, vector)?;
        }
    }
    Ok(())
}

/// Returns the graph's nearest rows, and the last row that it covers; or `None` if it finds too few.
fn approximate(
    filter: &Filter<'_>,
    index: &Index,
    request: &SearchTableRequest,
    limit: usize,
) -> Result<Option<(Ranking, i64)>> {
    let mut effort = limit.max(if request.effort == 0 { DEFAULT_EFFORT } else { request.effort as usize });
    while effort <= MAX_EFFORT {
        let (candidates, covered) = graph::nearest(filter.table, index, &request.vector, effort)?;
        // The farthest candidates are the least reliable, so a filter must leave some to spare.
        let needed = if filter.selects_all() { limit } else { 2 * limit };
        let found = filter.retain(candidates, needed)?;
        if found.len() == needed {
            return Ok(Some((found, covered)));
        }
        effort *= WIDENING;
    }
    Ok(None)
}

fn choose_column<'a>(table: &'a Table, request: &SearchTableRequest) -> Result<&'a Column> {
    let size = request.vector.len();
    let fixed_size = |column: &Column| match column.data_type() {
        DataType::FixedSizeList(_, size) => Some(*size as usize),
        _ => None,
    };
    let mut columns: Vec<&Column> = match request.vector_column.as_str() {
        "" => table.columns.iter().collect(),
        name => vec![table.column("vector_column", name)?],
    };
    columns.retain(|column| is_searchable(column));
    // Lists of varying length count only if the table has no vectors.
    let sizes: Vec<usize> = columns.iter().copied().filter_map(fixed_size).collect();
    columns.retain(|column| sizes.is_empty() || fixed_size(column) == Some(size));
    match columns[..] {
        [column] => Ok(column),
        [] => Err(Error::invalid(
            "vector",
            format!("has {size} numbers, but the table's vectors have the sizes {sizes:?}"),
        )),
        _ => Err(Error::invalid("vector_column", "is required, because several columns fit the vector")),
    }
}

pub fn distance(metric: Metric, a: &[f32], b: &[f32]) -> f32 {
    let dot = |a: &[f32], b: &[f32]| sum(a, b, |a, b| a * b);
    match metric {
        Metric::L2 | Metric::Unspecified => sum(a, b, |a, b| (a - b) * (a - b)),
        Metric::Dot => 1.0 - dot(a, b),
        Metric::Cosine => 1.0 - dot(a, b) / (dot(a, a).sqrt() * dot(b, b).sqrt()).max(f32::MIN_POSITIVE),
    }
}

fn sum(a: &[f32], b: &[f32], term: impl Fn(f32, f32) -> f32) -> f32 {
    let ((a, a_rest), (b, b_rest)) = (a.as_chunks::<LANES>(), b.as_chunks::<LANES>());
    let mut sums = [0.0_f32; LANES];
    for (a, b) in a.iter().zip(b) {
        sums = std::array::from_fn(|lane| sums[lane] + term(a[lane], b[lane]));
    }
    sums.into_iter().chain(a_rest.iter().zip(b_rest).map(|(a, b)| term(*a, *b))).sum()
}
