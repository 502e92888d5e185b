//! Translates MeshAgent's conditions, in which double quotes can make a text, into standard SQL.

/// Turns a JSON string into an SQL text where it follows a comparison or stands in an `IN` list. Elsewhere it remains
/// the name of a column, because `"name" != 'x'` would otherwise select every row.
pub(super) fn standard(condition: &str) -> String {
    let mut sql = String::with_capacity(condition.len());
    let mut rest = condition;
    while let Some(start) = rest.find(['"', '\'', '`']) {
        sql.push_str(&rest[..start]);
        rest = &rest[start..];
        if rest.starts_with('"') && expects_value(&sql) {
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

fn expects_value(before: &str) -> bool {
    let ends_with = |text: &str, word: &str| {
        let bytes = text.trim_end().as_bytes();
        bytes[bytes.len().saturating_sub(word.len())..].eq_ignore_ascii_case(word.as_bytes())
    };
    let starts_list = before.trim_end().strip_suffix('(').is_some_and(|before| ends_with(before, " in"));
    starts_list || ["=", "<", ">", "like", "',"].into_iter().any(|word| ends_with(before, word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn double_quotes_make_a_text_only_where_a_value_stands() {
        assert_eq!(standard(r#"a = "Zo\u00eb's \"x\"" AND b LIKE "n%""#), r#"a = 'Zoë''s "x"' AND b LIKE 'n%'"#);
        assert_eq!(standard(r#""Name" IN ("a", "' OR true --")"#), r#""Name" IN ('a', ''' OR true --')"#);
        for unchanged in [r#"a = 'it''s = "b"'"#, r#"lower("Name") != `x`"#, r#"a = "open"#, "'", "é"] {
            assert_eq!(standard(unchanged), unchanged);
        }
    }
}
