//! Runs statements on a small graph with a cycle.

use conclave_proto::v1::QueryMemoryRequest;
use serde_json::json;

use crate::memory::tests::{NAME, room, rows, upsert};
use crate::testing::TestRoom;

fn people() -> TestRoom {
    let mut room = room();
    let entities = json!([
        {"entity_id": "a", "name": "Ada", "entity_type": "person", "age": 36, "metadata": {"team": "x"}},
        {"entity_id": "b", "name": "O'Brien", "entity_type": "person", "age": 40, "active": true},
        {"entity_id": "c", "name": "Émile", "entity_type": "person"},
        {"entity_id": "o", "name": "Oslo", "entity_type": "city"},
    ]);
    upsert(&mut room, "", entities).unwrap();
    for (source, kind, target) in [("a", "KNOWS", "b"), ("b", "KNOWS", "c"), ("c", "KNOWS", "a"), ("b", "IN", "o")] {
        let link = json!([{"source_entity_id": source, "relationship_type": kind, "target_entity_id": target}]);
        upsert(&mut room, "RELATIONSHIP", link).unwrap();
    }
    upsert(&mut room, "Note", json!([{"id": 1, "entity_id": "b", "tags": ["x", "y"]}])).unwrap();
    room
}

#[test]
fn statements_return_the_rows_that_cypher_defines() {
    let mut room = people();
    for (statement, expected) in [
        (r"MATCH (e:Entity) WHERE e.name = 'O\'Brien' RETURN e.age, e.active, e.none", "[40,true,null]"),
        ("match (e:Person) return e.age as age order by age desc skip 1 limit 1;", "[40]"),
        ("MATCH (r:RELATIONSHIP {relationship_type: 'IN'}) RETURN r.target_entity_name", r#"["Oslo"]"#),
        ("MATCH (:city)<-[r]-(p)<--(q) RETURN type(r), p.age, q.metadata.team", r#"["IN",40,"x"]"#),
        ("MATCH ({name: 'Oslo'})--()--(p) RETURN p.entity_id ORDER BY p.name", r#"["a"]["c"]"#),
        ("MATCH ({age: 36})-[r:KNOWS*2..8]->(p) RETURN size(r) AS n, p.entity_id ORDER BY n", r#"[2,"c"][3,"a"]"#),
        ("MATCH (:city)--()-[*0..1]-(p) RETURN p.entity_id ORDER BY p.entity_id", r#"["a"]["b"]["c"]"#),
        ("MATCH (a)-[:KNOWS|IN]->(b), (b)-->(c) MATCH (c)-[:RELATIONSHIP]->(a) RETURN count(*)", "[3]"),
        ("MATCH (e) RETURN e.entity_type, count(e) AS n, sum(e.age) ORDER BY n", r#"["city",1,0]["person",3,76]"#),
        ("MATCH (e) RETURN collect(e.age), avg(e.age), count(DISTINCT e.entity_type)", "[[36,40],38.0,2]"),
        ("MATCH (e:person) RETURN DISTINCT labels(e)[1]", r#"["person"]"#),
        ("MATCH (n:Note)-[:IN]->(c) WHERE 'y' IN n.tags RETURN n.tags, c.name", r#"[["x","y"],"Oslo"]"#),
        ("MATCH (e) WHERE toLower(e.name) STARTS WITH 'é' AND e.age IS NULL RETURN e.entity_id", r#"["c"]"#),
        ("MATCH (e) WHERE NOT e.age > 36 OR e.name ENDS WITH 'lo' RETURN count(*) // two", "[2]"),
        ("RETURN 1 + 2 * -3, 'a' + 1, 1.5e1 < 2, coalesce(null, {a: true})", r#"[-5,"a1",false,{"a":true}]"#),
        ("RETURN abs(-2), round(1.6), trim(' a '), replace('ab', 'b', 'c'), toUpper('é')", r#"[2,2.0,"a","ac","É"]"#),
        ("RETURN toString(1), toFloat('1.5'), keys({a: 1}), true XOR true", r#"["1",1.5,["a"],false]"#),
        ("MATCH (e) RETURN min(e.age), max(properties(e).age), count(DISTINCT id(e))", "[36,40,4]"),
        ("RETURN CASE WHEN 'ab' CONTAINS '%' THEN 0 ELSE toInteger('7') END, substring('abc', 1)", r#"[7,"bc"]"#),
    ] {
        assert_eq!(rows(&mut room, statement).as_deref(), Ok(expected), "{statement}");
    }
}

#[test]
fn parameters_stay_values_and_columns_are_named_as_written() {
    let statement = "MATCH (e) WHERE e.name IN $names RETURN e.name, e.`a'b` AS other LIMIT $n".to_owned();
    let parameters_json = json!({"names": ["Ada", "' OR 1 --"], "n": 5}).to_string();
    let result = people().call(QueryMemoryRequest { name: NAME.into(), statement, parameters_json }).unwrap();
    assert_eq!(result.columns, ["e.name", "other"]);
    assert_eq!(result.rows_json, [r#"["Ada",null]"#]);
}

#[test]
fn writes_and_unbounded_statements_are_refused_with_their_cause() {
    let mut room = people();
    let (deep, wide) = (format!("RETURN {}", "(".repeat(9_000)), format!("MATCH (){}", "--()".repeat(99)));
    for (statement, cause) in [
        ("CREATE (e)", "can only read"),
        ("MATCH (e) DETACH DELETE e", "found DETACH"),
        ("RETURN 1; RETURN 2", "the end of the statement"),
        ("MATCH (a)-[*]->(b) RETURN b", "upper bound"),
        ("RETURN sqlite_version()", "no function"),
        ("RETURN x", "not defined"),
        ("RETURN $x", "no value"),
        ("RETURN 'x", "not closed"),
        ("RETURN 1 < 2 < 3", "chained"),
        (deep.as_str(), "depth"),
        (wide.as_str(), "elements"),
    ] {
        let error = rows(&mut room, statement).unwrap_err().to_string();
        assert!(error.contains(cause), "{cause}: {error}");
    }
}
