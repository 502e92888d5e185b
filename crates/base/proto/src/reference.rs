//! Generates the reference pages in `docs/`: errors, limits, and the API's calls and messages.
//!
//! Each page is a pure function of the public package's descriptor or of the limit constants. Tests compare the
//! generated text with the committed page, so the pages cannot become outdated.
//!
//! Start reading at [`package`], which parses the protobuf descriptor of the public API.

mod api;
mod errors;
mod limits;
mod package;

use std::path::PathBuf;

use package::Package;

/// Formats one row of a Markdown table.
fn row<const N: usize>(cells: [&str; N]) -> String {
    format!("| {} |\n", cells.map(|cell| cell.replace('|', "\\|")).join(" | "))
}

/// Formats the header and separator rows of a Markdown table.
fn head<const N: usize>(titles: [&str; N]) -> String {
    row(titles) + &row(["---"; N])
}

/// Returns the root folder of the repository.
fn checkout() -> PathBuf {
    // Read the variable at run time instead of with `env!`. Checkouts may share a target folder, so a path compiled
    // into this test could point to another checkout.
    PathBuf::from(std::env::var("CARGO_MANIFEST_DIR").expect("the folder of the package")).join("../../..")
}

fn is_rewriting() -> bool {
    std::env::var_os("CONCLAVE_REWRITE").is_some()
}

/// Fails if the page in `docs/` differs from `page`. `CONCLAVE_REWRITE=1` overwrites the file instead.
fn compare(name: &str, page: &str) {
    let path = checkout().join("docs").join(name);
    if is_rewriting() {
        std::fs::write(&path, page).expect("the page can be written");
    }
    let committed = std::fs::read_to_string(&path).unwrap_or_default();
    let differs = page.lines().zip(committed.lines()).find(|(made, read)| made != read);
    assert!(committed == page, "docs/{name} is out of date: `cargo xtask fix` rewrites it; it differs in {differs:#?}");
}

#[test]
fn errors_page_is_up_to_date() {
    compare("errors.md", &errors::page(&crate::descriptor::error_reasons_with_comments()));
}

#[test]
fn limits_page_is_up_to_date() {
    compare("limits.md", &limits::page());
}

#[test]
fn every_api_page_is_up_to_date() {
    let pages = api::pages(&Package::public());
    for (name, page) in &pages {
        compare(name, page);
    }
    for file in std::fs::read_dir(checkout().join("docs/api")).expect("the folder of the pages") {
        let file = file.expect("the folder can be read");
        let name = format!("api/{}", file.file_name().display());
        if name.ends_with(".md") && !pages.contains_key(&name) {
            assert!(is_rewriting(), "docs/{name} belongs to no service: `cargo xtask fix` deletes it");
            std::fs::remove_file(file.path()).expect("the page can be deleted");
        }
    }
}
