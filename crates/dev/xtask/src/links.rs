//! Checks that each link in a Markdown file points to an existing file, folder or heading.

use std::path::Path;

use anyhow::Result;

use crate::sizes::files_under;

/// Returns a description of each broken link.
pub fn broken(root: &Path) -> Result<Vec<String>> {
    let mut found = Vec::new();
    for file in files_under(root, &["md"])? {
        let text = std::fs::read_to_string(&file)?;
        for link in local_links(&text) {
            if !resolves(&file, &text, link) {
                let shown = file.strip_prefix(root).unwrap_or(&file).display();
                found.push(format!("{shown}: the link to {link} leads nowhere"));
            }
        }
    }
    Ok(found)
}

/// Returns the targets of `[text](target)` links, except external URLs and links in code.
fn local_links(text: &str) -> Vec<&str> {
    let mut links = Vec::new();
    for mut rest in lines_outside_code_blocks(text).flat_map(|line| line.split('`').step_by(2)) {
        while let Some((_, after)) = rest.split_once("](") {
            let Some((target, behind)) = after.split_once(')') else { break };
            let target = target.split_whitespace().next().unwrap_or_default();
            if !target.is_empty() && !target.contains("://") && !target.starts_with("mailto:") {
                links.push(target);
            }
            rest = behind;
        }
    }
    links
}

fn lines_outside_code_blocks(text: &str) -> impl Iterator<Item = &str> {
    let mut in_code = false;
    text.lines().filter(move |line| {
        let fence = line.trim_start().starts_with("```");
        in_code ^= fence;
        !fence && !in_code
    })
}

fn resolves(file: &Path, text: &str, link: &str) -> bool {
    let (path, heading) = link.split_once('#').map_or((link, None), |(path, heading)| (path, Some(heading)));
    if path.is_empty() {
        return heading.is_some_and(|heading| has_heading(text, heading));
    }
    let target = file.parent().unwrap_or(file).join(path);
    match heading {
        Some(heading) => std::fs::read_to_string(target).is_ok_and(|text| has_heading(&text, heading)),
        None => target.exists(),
    }
}

fn has_heading(text: &str, wanted: &str) -> bool {
    lines_outside_code_blocks(text)
        .filter(|line| line.starts_with('#'))
        .any(|line| anchor(line.trim_start_matches('#')) == wanted)
}

/// Converts a heading to its anchor as GitHub does: lower case, hyphens for spaces, other punctuation removed.
fn anchor(heading: &str) -> String {
    let kept = heading.trim().chars().filter(|c| c.is_alphanumeric() || [' ', '-', '_'].contains(c));
    kept.flat_map(char::to_lowercase).map(|c| if c == ' ' { '-' } else { c }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn external_links_and_links_in_code_are_ignored() {
        let text = "see [a](a.md) and [b](https://b.example/x) or [c](c.md#part \"title\")\n```\n[d](d.md)\n```\n[`e`](#e) `[f](f)`";
        assert_eq!(local_links(text), ["a.md", "c.md#part", "#e"]);
    }

    #[test]
    fn headings_are_found_by_their_anchor() {
        let text = "# Life of a request\n\n## Shards, and why\n```\n# not a heading\n```\n";
        assert!(has_heading(text, "life-of-a-request"));
        assert!(has_heading(text, "shards-and-why"));
        assert!(!has_heading(text, "not-a-heading"));
        assert!(resolves(Path::new("x.md"), text, "#shards-and-why"));
        assert!(!resolves(Path::new("x.md"), text, "#gone"));
    }
}
