//! Matches paths against the patterns of `--exclude`.

use std::str::FromStr;

use glob::{MatchOptions, Pattern};

#[derive(Debug, Clone)]
pub struct Exclusion {
    pattern: Pattern,
    is_only_for_folders: bool,
}

impl Exclusion {
    /// True if the path or a folder above it matches. The path of a folder ends in a slash.
    pub fn covers(&self, path: &str) -> bool {
        let options = MatchOptions { require_literal_separator: true, ..MatchOptions::new() };
        let own = (!self.is_only_for_folders && !path.ends_with('/')).then_some(path);
        super::folders_above(path).chain(own).any(|path| self.pattern.matches_with(path, options))
    }
}

impl FromStr for Exclusion {
    type Err = String;

    fn from_str(text: &str) -> Result<Exclusion, String> {
        let trimmed = text.trim_end_matches('/');
        if matches!(trimmed, "" | ".") || trimmed.starts_with('!') {
            return Err(
                "must be a name or a path below the folder, such as '*.tmp' or /build; ! is not supported".into()
            );
        }
        let anchored = match trimmed.contains('/') {
            true => trimmed.trim_start_matches("./").trim_start_matches('/').to_owned(),
            false => format!("**/{trimmed}"),
        };
        let pattern = Pattern::new(&anchored).map_err(|error| error.msg)?;
        Ok(Exclusion { pattern, is_only_for_folders: text.ends_with('/') })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_matches_at_any_depth_and_path_only_from_the_top() {
        for (pattern, covered, spared) in [
            ("*.tmp", "a/.b.tmp", "a/b.tmp2"),
            (".git", "a/.git/b/c", "a/.gitignore"),
            ("/build", "build/a", "src/build/a"),
            ("./a/*.o", "a/b.o", "a/b/c.o"),
            ("a/**/*.o", "a/b/c.o", "b/a/c.o"),
            ("out/", "a/out/", "a/out"),
        ] {
            let exclusion: Exclusion = pattern.parse().unwrap();
            assert!(exclusion.covers(covered) && !exclusion.covers(spared), "{pattern}");
        }
        assert!(["", "/", "[", "!a"].iter().all(|pattern| pattern.parse::<Exclusion>().is_err()));
    }
}
