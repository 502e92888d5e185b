//! Runs `conclave room tools` against the toolkit `kettle` of the acceptance kit.

use anyhow::Result;
use serde_json::{Value, json};

use crate::meshagent::fixture::Fixture;

pub async fn list_and_call(fixture: &Fixture) -> Result<()> {
    let flags = format!("--address {} --token {}", fixture.cluster.address(), fixture.cluster.token("me").await?);
    let run = |command: &str| fixture.cluster.run(&Vec::from_iter(format!("room tools {command} {flags}").split(' ')));
    let json = |command: &str| anyhow::Ok(serde_json::from_str::<Value>(&run(&format!("{command} --output json"))?)?);

    assert!(run("list lab")?.contains("adds two numbers"));
    assert_eq!(json("list lab")?[0]["tools"][0]["input_schema"]["required"], json!(["a", "b"]));
    assert_eq!(json(r#"call lab kettle add --json {"a":1,"b":2}"#)?["data"], json!({"sum": 3, "caller": "me"}));
    assert_eq!(run(r#"call lab kettle count --json {"to":3} --raw"#)?, "012");
    assert_eq!(run("call lab kettle upper --text a --text b")?, "A\nB\n");
    assert!(!run("call lab kettle upper --stream --text \x1b[2J")?.contains('\x1b'));
    let file = fixture.cluster.folder().join("arguments.json");
    let with_file = format!("call lab kettle add --file {}", file.display());
    std::fs::write(&file, r#"{"a": 2, "b": 3}"#)?;
    assert_eq!(json(&with_file)?["data"]["sum"], 5);
    std::fs::write(&file, "{")?;
    for (command, reason) in [
        ("call lab kettle break", "TOOL_FAILED"),
        ("call lab kettle missing", "TOOL_NOT_FOUND"),
        ("call lab missing add", "TOOL_UNAVAILABLE"),
        ("call lab kettle add --provider nobody", "including any #suffix"),
        (with_file.as_str(), "arguments.json is not JSON"),
        // That toolkit is busy with this test.
        ("call lab native echo --timeout 100ms", "CALL_TIMEOUT"),
    ] {
        let error = run(command).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
    Ok(())
}
