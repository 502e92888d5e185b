//! The steps of a release, with what each one reads and needs.

use anyhow::{Context, Result};

use crate::packages::{EDITORS, PYTHON_LIBRARY, Pins, TYPESCRIPT_LIBRARY};

#[derive(Debug)]
pub struct Step {
    pub name: &'static str,
    pub summary: &'static str,
    /// The steps whose files this one reads.
    pub after: &'static [&'static str],
    /// The files of the checkout that this step reads, as git's path patterns. Its own script is implied.
    pub inputs: &'static [&'static str],
    pub work: Work,
    /// True if the step runs only when it is named.
    pub is_optional: bool,
}

#[derive(Debug)]
pub enum Work {
    /// A bash script, and the tools to install for it. `tests/release/README.md` describes its environment.
    Script(&'static str, &'static [Tool]),
    /// The tests of the Rust suites whose names match this regular expression.
    Suites(&'static str),
}

#[derive(Debug)]
pub enum Tool {
    /// Packages that [`crate::setup`] lists.
    Debian(&'static [&'static str]),
    Pinned(&'static Pins),
    Helm,
    Compose,
}

pub const IMAGE: &str = "image";
/// The step that unpacks the programs which the kits run.
pub const TRY_ARCHIVE: &str = "try-archive";

/// The inputs of the compilation. The commit is not among them, so a commit to the manual compiles nothing.
const SOURCES: &[&str] = &[
    ".cargo",
    "Cargo.*",
    "LICENSE",
    "crates",
    "proto",
    "deploy/Dockerfile*",
    ":!crates/dev/xtask/src",
    ":!crates/dev/xtask/scripts/release",
    ":!crates/*README.md",
    ":(exclude,glob)crates/*/*/tests/**",
];
const CONSOLE_CHECK: &[&str] =
    &["tests/release", "tests/console/installed.mjs", "tests/console/rig", "tests/containers"];
const TESTS_AND_MANUAL: &[&str] =
    &["tests", "docs", "README.md", "clients", "deploy", ":!tests/reports", ":!tests/soak", ":!tests/README.md"];
/// The packages of `tests/containers/engine.sh`, and of the checks that run beside it.
const ENGINE: Tool =
    Tool::Debian(&["docker.io", "busybox-static", "iproute2", "iptables", "nodejs", "curl", "openssl"]);
const LIBRARY_TOOLS: [Tool; 3] = [
    Tool::Debian(&["nodejs", "python3-venv", "faketime"]),
    Tool::Pinned(&PYTHON_LIBRARY),
    Tool::Pinned(&TYPESCRIPT_LIBRARY),
];

pub const STEPS: &[Step] = &[
    Step {
        name: IMAGE,
        summary: "compiles both programs in the image, and saves it",
        after: &[],
        inputs: SOURCES,
        work: Work::Script("crates/dev/xtask/scripts/release/image.sh", &[Tool::Debian(&["docker.io", "mmdebstrap"])]),
        is_optional: false,
    },
    Step {
        name: "packages",
        summary: "makes the archive and the Debian package",
        after: &[IMAGE],
        inputs: &["deploy/package", "deploy/conclave.toml", "LICENSE"],
        work: Work::Script("crates/dev/xtask/scripts/release/packages.sh", &[Tool::Debian(&["dpkg-dev"])]),
        is_optional: false,
    },
    Step {
        name: "chart",
        summary: "packages the Helm chart",
        after: &[],
        inputs: &["helm/conclave", "LICENSE"],
        work: Work::Script("crates/dev/xtask/scripts/release/chart.sh", &[Tool::Helm]),
        is_optional: false,
    },
    Step {
        name: "libraries",
        summary: "makes the wheel, its source archive and the npm package",
        after: &[],
        inputs: &["clients/python", "clients/typescript", "proto", "docs/errors.md", "LICENSE"],
        work: Work::Script("crates/dev/xtask/scripts/release/libraries.sh", &LIBRARY_TOOLS),
        is_optional: false,
    },
    Step {
        name: "files",
        summary: "collects the files to publish, and writes SHA256SUMS",
        after: &[IMAGE, "packages", "chart", "libraries"],
        inputs: &[],
        work: Work::Script("crates/dev/xtask/scripts/release/files.sh", &[]),
        is_optional: false,
    },
    Step {
        name: TRY_ARCHIVE,
        summary: "unpacks the archive, and tries the console and SQL",
        after: &[IMAGE, "packages"],
        inputs: CONSOLE_CHECK,
        work: Work::Script("tests/release/archive.sh", &[Tool::Debian(&["nodejs", "iproute2"])]),
        is_optional: false,
    },
    Step {
        name: "try-deb",
        summary: "installs the Debian package in a container, and tries the console and SQL",
        after: &[IMAGE, "packages"],
        inputs: CONSOLE_CHECK,
        work: Work::Script("tests/release/deb.sh", &[ENGINE]),
        is_optional: false,
    },
    Step {
        name: "try-compose",
        summary: "starts compose.yaml as deploy/README.md says, and restarts it",
        after: &[IMAGE],
        inputs: &["tests/release/common.sh", "tests/containers", "deploy/compose.yaml", "deploy/README.md"],
        work: Work::Script("tests/release/compose.sh", &[ENGINE, Tool::Compose]),
        is_optional: false,
    },
    Step {
        name: "try-libraries",
        summary: "installs the libraries, and runs programs on them",
        after: &[TRY_ARCHIVE, "libraries"],
        inputs: &["tests/release", "tests/acceptance/released/interface/*/programs/*"],
        work: Work::Script("tests/release/libraries.sh", &[Tool::Debian(&["nodejs", "python3-venv"])]),
        is_optional: false,
    },
    Step {
        name: "manual",
        summary: "runs the manual's examples",
        after: &[TRY_ARCHIVE],
        inputs: TESTS_AND_MANUAL,
        work: Work::Script(
            "tests/release/manual.sh",
            &[
                Tool::Debian(&["python3-venv", "curl", "jq", "openssl", "gnome-keyring", "prometheus"]),
                Tool::Pinned(&EDITORS),
            ],
        ),
        is_optional: false,
    },
    Step {
        name: "kit-released",
        summary: "checks the data and interfaces of earlier releases",
        after: &[TRY_ARCHIVE],
        inputs: TESTS_AND_MANUAL,
        work: Work::Script("tests/release/released.sh", &LIBRARY_TOOLS),
        is_optional: false,
    },
    suites("quickstart", "runs the README and the quick start", "^quickstart::.*_documented_output$"),
    suites("kit-mcp", "runs agents through the MCP SDK", "^mesh_team::kit::"),
    suites("kit-parc", "runs parc's conformance checks", "^parc::kit::"),
    suites("kit-meshagent", "runs MeshAgent's SDKs", "^meshagent::kit::"),
    suites("kit-meshagent-cli", "runs MeshAgent's command line", "^meshagent::command_line::"),
    Step {
        name: "full-form",
        summary: "runs all checks and tests in their full form, on the quick build",
        after: &[],
        inputs: &[".", ":!tests/reports"],
        work: Work::Script("crates/dev/xtask/scripts/release/full-form.sh", &[]),
        is_optional: false,
    },
    Step {
        name: "try-install",
        summary: "only if named: installs from a clone with `cargo xtask install`, and tries the console and SQL",
        after: &[],
        inputs: &[".cargo", "Cargo.*", "crates", "proto"],
        work: Work::Script("tests/console/install.sh", &[Tool::Debian(&["gcc", "g++", "libclang-dev", "nodejs"])]),
        is_optional: true,
    },
];

const fn suites(name: &'static str, summary: &'static str, tests: &'static str) -> Step {
    Step {
        name,
        summary,
        after: &[TRY_ARCHIVE],
        inputs: TESTS_AND_MANUAL,
        work: Work::Suites(tests),
        is_optional: false,
    }
}

impl Step {
    pub fn named(steps: &'static [Step], name: &str) -> Result<&'static Step> {
        steps.iter().find(|step| step.name == name).with_context(|| {
            let names: Vec<&str> = steps.iter().map(|step| step.name).collect();
            format!("there is no step `{name}`; the steps are {}", names.join(", "))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{checkout, setup};

    #[test]
    fn steps_name_only_earlier_steps_and_existing_files_and_packages() {
        let root = checkout::root().unwrap();
        for (index, step) in STEPS.iter().enumerate() {
            step.after.iter().for_each(|name| assert!(Step::named(&STEPS[..index], name).is_ok(), "{name}"));
            let mut paths = step.inputs.iter().filter(|input| !input.contains(['*', ':']));
            assert_eq!(paths.find(|path| !root.join(path).exists()), None);
            let Work::Script(script, tools) = step.work else { continue };
            assert!(root.join(script).is_file(), "{script}");
            for tool in tools {
                if let Tool::Debian(packages) = tool {
                    assert_eq!(packages.iter().find(|package| !setup::lists(package)), None);
                }
            }
        }
    }

    #[test]
    fn compose_file_starts_the_image_of_this_version() {
        let compose = std::fs::read_to_string(checkout::root().unwrap().join("deploy/compose.yaml")).unwrap();
        assert!(compose.contains(concat!("image: conclave:", env!("CARGO_PKG_VERSION"), "\n")));
    }
}
