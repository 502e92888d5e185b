//! Runs the programs that put into many rooms through the Python and TypeScript libraries.
//!
//! Each gets the arguments `ADDRESS FORM ROOMS CLIENTS WARM_UP_SECONDS SECONDS`. It prints `latencies_us`, which has the
//! number of puts for each duration, `puts`, which includes those of the warm-up, and `cpu_us_per_put`.

use anyhow::{Context, Result, ensure};
use conclave_bench::libraries::{install_python, install_typescript, run_program};
use conclave_bench::load::{Progress, Tally};
use tempfile::TempDir;
use tokio::time::Instant;

use crate::rooms::{Caller, Load};

/// The command lines of the programs that some load needs.
pub struct Programs {
    python: Vec<String>,
    typescript: Vec<String>,
    _folders: [TempDir; 2],
}

impl Programs {
    pub fn install(loads: &[Load]) -> Result<Programs> {
        let folders = [tempfile::tempdir()?, tempfile::tempdir()?];
        let (mut python, mut typescript) = (Vec::new(), Vec::new());
        if loads.iter().any(|load| matches!(load.caller, Caller::Python(_))) {
            python = install_python(folders[0].path())?("puts.py");
        }
        if loads.iter().any(|load| matches!(load.caller, Caller::TypeScript(_))) {
            typescript = install_typescript(folders[1].path(), "puts.mjs")?;
        }
        Ok(Programs { python, typescript, _folders: folders })
    }

    /// Returns the program of a load and its form, unless the load needs none.
    pub fn command(&self, load: Load) -> Option<(&[String], &'static str)> {
        match load.caller {
            Caller::Python(form) => Some((&self.python, form)),
            Caller::TypeScript(form) => Some((&self.typescript, form)),
            Caller::Plain | Caller::WithIds | Caller::Bundling => None,
        }
    }

    pub async fn round((program, form): (&[String], &str), address: &str, token: &str, load: Load) -> Result<Tally> {
        let (now, span) = (Instant::now(), load.span()?);
        let mut arguments = vec![address.to_owned(), form.to_owned(), load.rooms.to_string(), load.clients.to_string()];
        arguments.extend([span.from - now, span.until - span.from].map(|period| period.as_secs_f64().to_string()));
        let result = run_program(program, &arguments, token).await?;
        println!("  {}: {} µs of the library's CPU for a put", load.name, result["cpu_us_per_put"]);
        let mut tally = Tally::new(span, Progress::default());
        for (latency_us, count) in result["latencies_us"].as_object().context("the result has no `latencies_us`")? {
            tally.latency_us.saturating_record_n(latency_us.parse()?, count.as_u64().context("no count")?);
        }
        ensure!(!tally.latency_us.is_empty(), "no put ended within the round");
        Ok(tally)
    }
}
