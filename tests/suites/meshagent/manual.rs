//! Runs the programs in the manual's page about MeshAgent.

use anyhow::{Context, Result, ensure};
use conclave_tests::checkout;

use super::fixture::{Fixture, with_sdks};
use super::sdk::Sdk;

/// The room that the token of the manual names.
const ROOM: &str = "my-room";
/// A program around the example that offers a toolkit.
const CALL_THE_TOOL: &str = r#"
import asyncio
from meshagent.api import RoomClient

async def main():
    async with RoomClient() as room:
        EXAMPLE
        print((await room.invoke(toolkit="kettle", tool="add", input={"a": 2, "b": 40})).json)

asyncio.run(main())
"#;

#[test]
fn examples_of_the_manual_sign_a_token_use_a_queue_and_offer_a_tool() {
    with_sdks(1, async |fixture| {
        let [python, signer, toolkit] = examples("meshagent.md", "python")?;
        let [typescript] = examples("meshagent.md", "typescript")?;
        let tool = CALL_THE_TOOL.replace("EXAMPLE", &toolkit.replace('\n', "\n        "));
        let token = run(fixture, Sdk::NewestPython, &signer, "").await?;
        for (sdk, code, expected) in [
            (Sdk::NewestPython, python, "resize"),
            (Sdk::TypeScript, typescript, "resize"),
            (Sdk::NewestPython, tool, "{'sum': 42}"),
        ] {
            let output = run(fixture, sdk, &code, token.trim()).await?;
            ensure!(output.contains(expected), "{code}\nprinted {output}");
        }
        Ok(())
    });
}

/// Returns a page's code blocks in one language. Fails unless there are `N`, so that no new one goes untested.
fn examples<const N: usize>(page: &str, language: &str) -> Result<[String; N]> {
    let text = std::fs::read_to_string(checkout::root().join("docs").join(page))?;
    let opening = format!("{language}\n");
    let blocks: Vec<String> =
        text.split("```").filter_map(|block| block.strip_prefix(opening.as_str())).map(str::to_owned).collect();
    <[String; N]>::try_from(blocks).ok().with_context(|| format!("{page} should have {N} blocks of {language}"))
}

async fn run(fixture: &Fixture, sdk: Sdk, code: &str, token: &str) -> Result<String> {
    let script = std::path::absolute(fixture.cluster.folder().join("example"))?;
    std::fs::write(&script, code)?;
    let mut command = sdk.command(fixture, &script.display().to_string())?;
    let output = command.env("MESHAGENT_ROOM", ROOM).env("MESHAGENT_TOKEN", token).output().await?;
    ensure!(output.status.success(), "{code}\nfailed: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}
