//! Lists source files that are long enough to consider splitting. This is a hint, not a rule.

use std::path::{Path, PathBuf};

use anyhow::Result;

/// A file with more lines than this is reported as long.
const LONG_FILE_LINES: usize = 500;

/// Returns the Rust and protobuf files under `root` that have more than `LONG_FILE_LINES` lines, with their line
/// counts, longest first.
pub fn files_over_line_limit(root: &Path) -> Result<Vec<(PathBuf, usize)>> {
    let mut long = Vec::new();
    for file in files_under(root, &["rs", "proto"])? {
        let lines = std::fs::read_to_string(&file)?.lines().count();
        if lines > LONG_FILE_LINES {
            long.push((file.strip_prefix(root).unwrap_or(&file).to_owned(), lines));
        }
    }
    long.sort_by_key(|(file, lines)| (std::cmp::Reverse(*lines), file.clone()));
    Ok(long)
}

/// Returns the files with one of these extensions, skipping build output, data and hidden folders.
pub fn files_under(root: &Path, extensions: &[&str]) -> Result<Vec<PathBuf>> {
    let (mut files, mut folders) = (Vec::new(), vec![root.to_owned()]);
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(&folder)? {
            let entry = entry?;
            let (path, name) = (entry.path(), entry.file_name().to_string_lossy().into_owned());
            if entry.file_type()?.is_dir() {
                let made_here = folder == root && ["target", "data"].contains(&name.as_str());
                if !made_here && !name.starts_with('.') && name != "node_modules" {
                    folders.push(path);
                }
            } else if path.extension().is_some_and(|extension| extensions.iter().any(|wanted| extension == *wanted)) {
                files.push(path);
            }
        }
    }
    files.sort();
    Ok(files)
}
