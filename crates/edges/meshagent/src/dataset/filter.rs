//! Translates MeshAgent's conditions, in which double quotes can make a text, into standard SQL.

/// The ends of all comparison operators.
const COMPARISONS: [&str; 4] = ["=", "<", ">", "like"];

/// Turns a JSON string into an SQL text where it follows a comparison or stands in an `IN` list. Elsewhere it remains
/// the name of a column, because `"name" != 'x'` would otherwise select every row.
pub(super) fn standard(condition: &str) -> String {
    let mut sql = String::with_capacity(condition.len());
    let mut rest = condition;
    let mut is_in_list = false;
    while let Some(start) = rest.find(['"', '\'', '`']) {
        sql.push_str(&rest[..start]);
        is_in_list = starts_list(&sql) || (is_in_list && !rest[..start].contains(['(', ')']));
        rest = &rest[start..];
        if rest.starts_with('"') && (is_in_list || COMPARISONS.iter().any(|word| ends_with(&sql, word))) {
            let mut strings = serde_json::Deserializer::from_str(rest).into_iter::<String>();
            let Some(Ok(text)) = strings.next() else { break };
            sql.extend(["'", text.replace('\'', "''").as_str(), "'"]);
            rest = &rest[strings.byte_offset()..];
        } else {
            let end = rest[1..].find(&rest[..1]).map_or(rest.len(), |end| end + 2);
            sql.push_str(&rest[..end]);
            rest = &rest[end..];
        }
    }
    sql + rest
}

fn starts_list(before: &str) -> bool {
    before.trim_end().strip_suffix('(').is_some_and(|before| ends_with(before, " in"))
}

fn ends_with(text: &str, word: &str) -> bool {
    let bytes = text.trim_end().as_bytes();
    bytes[bytes.len().saturating_sub(word.len())..].eq_ignore_ascii_case(word.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn double_quotes_make_a_text_only_where_a_value_stands() {
        assert_eq!(standard(r#"a = "Zo\u00eb's \"x\"" AND b LIKE "n%""#), r#"a = 'Zoë''s "x"' AND b LIKE 'n%'"#);
        assert_eq!(standard(r#""Name" IN ("a", "' OR true --")"#), r#""Name" IN ('a', ''' OR true --')"#);
        for unchanged in [r#"a = 'it''s = "b"'"#, r#"concat('a', "Name") != `x`"#, r#"a = "open"#, "'", "é"] {
            assert_eq!(standard(unchanged), unchanged);
        }
    }
}
