//! The engine: a confined process that runs the SQL of one room, one call at a time.
//!
//! A table server (`conclave tables`) starts it, commits its changes, and kills it at a deadline. The engine has no
//! credential, and must not know the cluster. Start with [`Store`]; see `docs/design/table-servers.md`.

mod store;

mod methods;

mod datasets;
mod formats;
mod memory;
mod sql;
mod trash;

mod confinement;
mod error;
mod names;
mod process;
#[cfg(test)]
mod testing;
mod words;

use std::process::ExitCode;

use conclave_auth::{Family, Need};
use error::{Error, Result};
use methods::Methods;
use names::name_of;
use store::{Database, Head, Spool, Store};

const USAGE: &str = "conclave-tables runs the SQL of one room, and a table server starts it.\n\
                     Put it beside `conclave`, and run `conclave tables` or `conclave dev`.";

#[expect(clippy::print_stdout, reason = "the version, the help and the probe exist to be printed")]
fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args_os().skip(1).map(|text| text.to_string_lossy().into_owned()).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["--version" | "version"] => println!("conclave-tables {}", env!("CARGO_PKG_VERSION")),
        ["--help" | "-h"] => println!("{USAGE}"),
        ["engine", folder, memory_bytes, time_limit_ms] => {
            if let Err(error) = process::run(folder.as_ref(), memory_bytes, time_limit_ms) {
                eprintln!("conclave-tables: {error}");
                return ExitCode::FAILURE;
            }
        }
        ["probe", folder, foreign_file] => match confinement::probe::run(folder.as_ref(), foreign_file.as_ref()) {
            Ok(successes) => println!("{successes}"),
            Err(error) => {
                eprintln!("conclave-tables: {error}");
                return ExitCode::FAILURE;
            }
        },
        _ => {
            eprintln!("{USAGE}");
            return ExitCode::from(2);
        }
    }
    ExitCode::SUCCESS
}
