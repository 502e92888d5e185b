//! Installs the npm and PyPI packages that the test suites, the web page and the benchmark against other Yjs servers
//! need.
//!
//! Each set of packages is installed in its own folder next to the target directory. The folder's name contains a hash
//! of the set's lock files. This module needs Node to be installed already. Without Node or registry access, no package
//! is installed, and each task or test that needs a package reports that it is missing.

use std::fs;
use std::hash::{DefaultHasher, Hasher};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail};

use crate::bounded;
use crate::programs::{MESHAGENT_PYTHON, UV};
use crate::setup::is_program_installed;

/// Time limit for one download. Most downloads are a few megabytes, but the Node.js release for the benchmark against
/// other Yjs servers is 50 MB.
const DOWNLOAD_LIMIT: Duration = Duration::from_secs(10 * 60);
const REQUIREMENTS: &str = "requirements.txt";
/// A file `NAME.requirements.txt` defines the virtual environment `NAME`, which uses the pinned [`MESHAGENT_PYTHON`].
const NAMED_REQUIREMENTS: &str = ".requirements.txt";

/// A set of packages, defined by the files that pin their versions.
#[derive(Debug)]
pub struct Pins {
    pub name: &'static str,
    /// Environment variable that tells the tests in which folder the packages are installed.
    pub variable: &'static str,
    /// Folder of the lock files that pin the versions, relative to the workspace root.
    folder: &'static str,
    files: &'static [&'static str],
}

/// Standard Yjs clients for Node and Python, used by the `editors` suite.
pub const EDITORS: Pins = Pins {
    name: "editors",
    variable: "CONCLAVE_EDITORS",
    folder: "tests/editors",
    files: &["package.json", "package-lock.json", REQUIREMENTS],
};
/// Packages that drive Chromium for the `page` suite.
pub const BROWSER: Pins = Pins {
    name: "browser",
    variable: "CONCLAVE_BROWSER",
    folder: "tests/browser",
    files: &["package.json", "package-lock.json"],
};
/// An OpenID Connect provider for the `oidc` suite.
pub const IDENTITY: Pins = Pins {
    name: "identity",
    variable: "CONCLAVE_IDENTITY",
    folder: "tests/identity",
    files: &["package.json", "package-lock.json"],
};
/// Pinned packages for the `mesh_team` suite: the official MCP inspector, and the MCP SDK for Python.
pub const MCP: Pins = Pins {
    name: "mcp",
    variable: "CONCLAVE_MCP",
    folder: "tests/mesh",
    files: &["package.json", "package-lock.json", REQUIREMENTS],
};
/// Codex, Gemini CLI, Cline, opencode and the MCP conformance suite, for `cargo xtask agents`.
pub const AGENTS: Pins = Pins {
    name: "agents",
    variable: "CONCLAVE_AGENTS",
    folder: "tests/agents",
    files: &["package.json", "package-lock.json"],
};
/// schemathesis, for the suite `http_api`.
pub const OPENAPI: Pins =
    Pins { name: "openapi", variable: "CONCLAVE_OPENAPI", folder: "tests/openapi", files: &[REQUIREMENTS] };
/// MeshAgent's SDK for TypeScript, and two releases each of its Python SDK and command line, for the `meshagent` suite.
pub const MESHAGENT: Pins = Pins {
    name: "meshagent",
    variable: "CONCLAVE_MESHAGENT",
    folder: "tests/meshagent",
    files: &[
        "package.json",
        "package-lock.json",
        "newest.requirements.txt",
        "oldest.requirements.txt",
        "cli.requirements.txt",
        "newest-cli.requirements.txt",
    ],
};
/// The part of [`MESHAGENT`] that the gate needs: the newest SDKs.
pub const MESHAGENT_SDK: Pins = Pins {
    name: "meshagent-sdk",
    files: &["package.json", "package-lock.json", "newest.requirements.txt"],
    ..MESHAGENT
};
/// The Python library's dependencies and build tools, the suites of its adapters, and nats-py.
pub const PYTHON_LIBRARY: Pins = Pins {
    name: "python-library",
    variable: "CONCLAVE_PYTHON_LIBRARY",
    folder: "clients/python/tests",
    files: &[REQUIREMENTS],
};
/// The linters and type checkers for Python, TypeScript and JavaScript.
pub const LINTERS: Pins = Pins {
    name: "linters",
    variable: "CONCLAVE_LINTERS",
    folder: "tests/lint",
    files: &["package.json", "package-lock.json", REQUIREMENTS],
};
/// The web page's dependencies and build tools.
pub const PAGE: Pins = Pins {
    name: "page",
    variable: "CONCLAVE_PAGE",
    folder: "crates/server/page/web",
    files: &["package.json", "package-lock.json"],
};

/// The dependencies, build tools and test tools of the TypeScript library.
pub const TYPESCRIPT_LIBRARY: Pins = Pins {
    name: "typescript-library",
    variable: "CONCLAVE_TYPESCRIPT_LIBRARY",
    folder: "clients/typescript",
    files: &["package.json", "package-lock.json"],
};
/// LanceDB, which tables are compared with.
pub const LANCEDB: Pins =
    Pins { name: "lancedb", variable: "CONCLAVE_LANCEDB", folder: "bench/compare/lancedb", files: &[REQUIREMENTS] };
/// BullMQ, which the TypeScript library is compared with.
pub const BULLMQ: Pins = Pins {
    name: "bullmq",
    variable: "CONCLAVE_BULLMQ",
    folder: "bench/compare/bullmq",
    files: &["package.json", "package-lock.json"],
};

/// The Yjs servers that Conclave is compared with, and the Node version that runs them.
pub const YJS_SERVERS: Pins = Pins {
    name: "yjs-servers",
    variable: "CONCLAVE_YJS_SERVERS",
    folder: "bench/compare/yjs",
    files: &["package.json", "package-lock.json"],
};

/// Pinned versions of Helm and of the Kubernetes schemas, which the test suite `chart` needs.
pub const CHART: Pins = Pins {
    name: "chart",
    variable: "CONCLAVE_CHART",
    folder: "helm/tools",
    files: &[".npmrc", "package.json", "package-lock.json", REQUIREMENTS],
};

/// The sets of pinned packages that tests use. The tests are told the folder in which each set is installed.
pub const FOR_TESTS: [&Pins; 11] = [
    &TYPESCRIPT_LIBRARY,
    &EDITORS,
    &BROWSER,
    &IDENTITY,
    &MCP,
    &MESHAGENT,
    &MESHAGENT_SDK,
    &OPENAPI,
    &PYTHON_LIBRARY,
    &PAGE,
    &CHART,
];

impl Pins {
    /// Installs the packages for tests and returns their folder, or `None` if the installation fails. After a failed
    /// installation, tests that need the packages are skipped and print the reason.
    pub fn found(&self, root: &Path, tools: &Path) -> Option<PathBuf> {
        if !has_node() {
            return None;
        }
        let installed = self.installed(root, tools);
        installed.inspect_err(|error| eprintln!("packages ({}) cannot be installed: {error:#}", self.name)).ok()
    }

    /// Installs the packages if needed and returns their folder.
    pub fn installed(&self, root: &Path, tools: &Path) -> Result<PathBuf> {
        let pins = root.join(self.folder);
        let mut hasher = DefaultHasher::new();
        for file in self.files {
            hasher.write(&fs::read(pins.join(file)).with_context(|| format!("cannot read {file}"))?);
        }
        let folder = tools.join(format!("{}-{:016x}", self.name, hasher.finish()));
        fs::create_dir_all(&folder)?;
        for file in self.files {
            fs::copy(pins.join(file), folder.join(file))?;
        }
        // npm writes this file last, so its presence means that an earlier installation completed.
        if self.files.contains(&"package.json") && !folder.join("node_modules/.package-lock.json").is_file() {
            download(&folder, "npm", &["ci", "--ignore-scripts", "--no-audit", "--no-fund"])?;
        }
        if self.files.contains(&REQUIREMENTS)
            && is_program_installed("python3")
            && !folder.join("venv").is_dir()
            && let Err(error) = install_python_packages(tools, &folder, "python3", REQUIREMENTS, "venv")
        {
            eprintln!("Python packages cannot be installed: {error:#}");
        }
        for file in self.files {
            if let Some(name) = file.strip_suffix(NAMED_REQUIREMENTS) {
                let python = MESHAGENT_PYTHON.installed(tools)?.join("bin/python3");
                if !folder.join(name).is_dir() {
                    install_python_packages(tools, &folder, &python.display().to_string(), file, name)?;
                }
            }
        }
        Ok(folder)
    }
}

pub fn has_node() -> bool {
    is_program_installed("node") && is_program_installed("npm")
}

fn install_python_packages(
    tools: &Path,
    folder: &Path,
    interpreter: &str,
    requirements: &str,
    name: &str,
) -> Result<()> {
    download(folder, interpreter, &["-m", "venv", "--clear", "--without-pip", "venv.next"])?;
    let python = folder.join("venv.next/bin/python3").display().to_string();
    // The named environments hold hundreds of packages, of which the tests import few.
    let bytecode = if requirements == REQUIREMENTS { "--compile" } else { "--no-compile" };
    let with_uv = |uv: PathBuf| {
        let arguments = ["pip", "install", "--quiet", "--python", &python, bytecode, "-r", requirements];
        download(folder, &uv.display().to_string(), &arguments)
    };
    // uv does not read pip's settings, such as the address of a mirror.
    UV.installed(tools).and_then(with_uv).or_else(|error| {
        eprintln!("{error:#}; using pip");
        download(folder, &python, &["-m", "ensurepip"])?;
        download(
            folder,
            &python,
            &["-m", "pip", "install", "--disable-pip-version-check", bytecode, "-r", requirements],
        )
    })?;
    fs::rename(folder.join("venv.next"), folder.join(name)).context("cannot keep the environment")
}

fn download(folder: &Path, program: &str, arguments: &[&str]) -> Result<()> {
    eprintln!("+ {program} {}", arguments.join(" "));
    let mut command = Command::new(program);
    command.args(arguments).current_dir(folder);
    match bounded::run(command, DOWNLOAD_LIMIT, |line| eprintln!("{line}"))? {
        end if end.is_success() => Ok(()),
        end => bail!("`{program}` failed: {end:?}"),
    }
}
