//! Extracts from `docs/kubernetes.md` the blocks of shell commands that a `<!-- kube: ... -->` comment marks for
//! testing.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result, ensure};

const PATH: &str = "docs/kubernetes.md";
/// Start of an HTML comment in `docs/kubernetes.md` that gives a name to the `sh` code block on the next line.
const MARKER: &str = "<!-- kube: ";

/// The marked `sh` blocks of `docs/kubernetes.md`, each under the name that the `<!-- kube: ` comment above the block
/// gives it.
#[derive(Debug)]
pub struct Page {
    blocks: BTreeMap<String, String>,
}

impl Page {
    pub fn read(root: &Path) -> Result<Page> {
        let text = std::fs::read_to_string(root.join(PATH)).with_context(|| format!("cannot read {PATH}"))?;
        Page::parse(&text)
    }

    fn parse(text: &str) -> Result<Page> {
        let mut blocks = BTreeMap::new();
        let mut lines = text.lines();
        while let Some(line) = lines.next() {
            let Some(name) = line.strip_prefix(MARKER).and_then(|rest| rest.strip_suffix(" -->")) else { continue };
            ensure!(lines.next() == Some("```sh"), "{PATH}: the line after the marker `{name}` must open an sh block");
            let commands: Vec<&str> = lines.by_ref().take_while(|line| *line != "```").collect();
            let earlier = blocks.insert(name.to_owned(), commands.join("\n"));
            ensure!(earlier.is_none(), "{PATH}: two blocks have the marker `{name}`");
        }
        Ok(Page { blocks })
    }

    /// Returns the commands of the code block that has the marker `name` in `docs/kubernetes.md`, exactly as written
    /// there.
    pub fn block(&self, name: &str) -> Result<&str> {
        let block = self.blocks.get(name).map(String::as_str);
        block.with_context(|| format!("{PATH} has no block with the marker `{MARKER}{name} -->`"))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn only_marked_blocks_are_extracted() {
        let page = Page::parse("```sh\nno\n```\n<!-- kube: a -->\n```sh\none \\\n  two\n```\ntext").unwrap();
        assert_eq!(page.block("a").unwrap(), "one \\\n  two");
        assert_eq!(page.blocks.len(), 1);
    }

    #[test]
    fn kube_comment_is_refused_if_no_code_block_follows_it_or_its_name_is_a_duplicate() {
        assert!(Page::parse("<!-- kube: a -->\ntext").is_err());
        assert!(Page::parse(&"<!-- kube: a -->\n```sh\n```\n".repeat(2)).is_err());
    }

    #[test]
    fn test_steps_run_exactly_the_command_blocks_marked_in_the_kubernetes_docs() {
        let page = Page::read(&crate::checkout::root().unwrap()).unwrap();
        let source = [include_str!("steps.rs"), include_str!("upgrade.rs"), include_str!("restore.rs")].concat();
        let calls = ["documented_code_block(\"", "run_while_clients_write(trial, \""];
        let calls = calls.into_iter().flat_map(|call| source.split(call).skip(1));
        let used: BTreeSet<&str> = calls.filter_map(|rest| rest.split('"').next()).collect();
        assert_eq!(used, page.blocks.keys().map(String::as_str).collect());
    }
}
