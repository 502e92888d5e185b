//! Names the shards that a partial answer lacks, as its field `unreachable` does.

/// Number of names that a message spells out.
const NAMED_IN_MESSAGE: usize = 8;

pub fn names(shards: impl IntoIterator<Item = u16>) -> Vec<String> {
    shards.into_iter().map(|shard| format!("shards/{shard}")).collect()
}

/// Joins the first few names, and counts the rest.
pub fn describe(names: &[String]) -> String {
    match names.split_at_checked(NAMED_IN_MESSAGE) {
        Some((first, rest @ [_, ..])) => format!("{} and {} more", first.join(", "), rest.len()),
        _ => names.join(", "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_counts_the_names_that_it_leaves_out() {
        assert!(describe(&names(0..8)).ends_with("shards/6, shards/7"));
        assert!(describe(&names(0..1_000)).ends_with("shards/6, shards/7 and 992 more"));
    }
}
