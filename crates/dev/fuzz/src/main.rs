//! Entry point of the fuzz worker process. Can also replay a single input.
#![expect(clippy::print_stdout, reason = "a command line tool talks to its terminal")]

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Result, bail};
use conclave_fuzz::input::Input;
use conclave_fuzz::worker::{self, Job};

const USAGE: &str = "\
conclave-fuzz <target> <hex>                          try one input
conclave-fuzz work <target> <seed> <length> <file>    try many: so many, or for a time such as 500ms; the one that is
                                                      tried stands in the file";

fn main() -> Result<ExitCode> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match arguments[..] {
        ["work", target, seed, length, current] => worker::work(Job {
            target: target.to_owned(),
            seed: seed.parse()?,
            length: length.parse()?,
            current: PathBuf::from(current),
        }),
        [target, hex] => {
            println!("{:?}", worker::replay(target, &Input::from_hex(hex)?)?);
            Ok(ExitCode::SUCCESS)
        }
        _ => bail!("{USAGE}"),
    }
}
