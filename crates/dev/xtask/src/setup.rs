//! Installs the system packages needed to build and test the workspace.
//!
//! - RocksDB needs a C++ compiler, and libclang for its bindings.
//! - ccache is optional. With ccache, compiling RocksDB for a second target directory takes about a minute.
//! - Suites that inject network, disk and clock faults need system tools, and are skipped if the tools are missing.
//! - Tests that need Chromium or Node are skipped if that program is missing.
//! - cargo-nextest, cargo-deny, cargo-machete and grpcurl have no Debian package (see [`crate::programs`]).
//! - Products that Conclave is benchmarked against, such as RabbitMQ, are installed only when that benchmark runs.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};

/// The kind of task to prepare for, which determines the packages needed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// Build without RocksDB.
    Trial,
    Build,
    /// Packages for building Conclave, plus the system tools with which the gate's checks and tests inject faults or
    /// inspect Conclave.
    Faults,
    /// Those packages, plus the ones that only the suites of the full form need.
    FullForm,
    /// Packages for building Conclave and comparing it with RabbitMQ.
    RabbitMq,
    /// Packages needed to build Conclave and to benchmark it against Debian's etcd.
    Etcd,
    /// Packages needed to build Conclave and to run BullMQ on Debian's Redis.
    Redis,
    /// Packages that only `cargo xtask release` needs.
    Release,
}

impl Purpose {
    /// True if the system packages needed for the purpose `self` include those that are listed for the purpose `other`.
    fn includes(self, other: Purpose) -> bool {
        match other {
            Purpose::Trial => true,
            Purpose::Build => self != Purpose::Trial,
            Purpose::Faults => matches!(self, Purpose::Faults | Purpose::FullForm),
            Purpose::FullForm | Purpose::RabbitMq | Purpose::Etcd | Purpose::Redis | Purpose::Release => self == other,
        }
    }
}

/// A system dependency: its Debian package, the purpose that needs it, and whether it is required.
struct Need {
    what: &'static str,
    package: &'static str,
    purpose: Purpose,
    required: bool,
    is_here: fn() -> bool,
}

const fn required(purpose: Purpose, what: &'static str, package: &'static str, is_here: fn() -> bool) -> Need {
    Need { what, package, purpose, required: true, is_here }
}

const fn wanted(purpose: Purpose, what: &'static str, package: &'static str, is_here: fn() -> bool) -> Need {
    Need { what, package, purpose, required: false, is_here }
}

const NEEDS: &[Need] = &[
    required(Purpose::Trial, "a C compiler", "gcc", || is_program_installed("cc")),
    required(Purpose::Build, "a C++ compiler", "g++", || is_program_installed("c++")),
    required(Purpose::Build, "libclang", "libclang-dev", has_libclang),
    wanted(Purpose::Build, "ccache", "ccache", || is_program_installed("ccache")),
    wanted(Purpose::Faults, "ip", "iproute2", || is_program_installed("ip")),
    wanted(Purpose::Faults, "iptables", "iptables", || is_program_installed("iptables")),
    wanted(Purpose::Faults, "mkfs.ext4", "e2fsprogs", || is_program_installed("mkfs.ext4")),
    wanted(Purpose::Faults, "faketime", "faketime", || is_program_installed("faketime")),
    wanted(Purpose::Faults, "curl", "curl", || is_program_installed("curl")),
    wanted(Purpose::Faults, "nginx", "nginx", || is_program_installed("nginx")),
    wanted(Purpose::Faults, "jq", "jq", || is_program_installed("jq")),
    wanted(Purpose::Faults, "openssl", "openssl", || is_program_installed("openssl")),
    wanted(Purpose::Faults, "Prometheus", "prometheus", || is_program_installed("promtool")),
    wanted(Purpose::Faults, "Chromium", "chromium", || is_program_installed("chromium")),
    wanted(Purpose::Faults, "Python with virtual environments", "python3-venv", has_python_venv),
    wanted(Purpose::Faults, "Node", "nodejs npm", crate::packages::has_node),
    wanted(Purpose::Faults, "ShellCheck", "shellcheck", || is_program_installed("shellcheck")),
    wanted(Purpose::FullForm, "protoc with its protos", "protobuf-compiler libprotobuf-dev", has_protoc),
    wanted(Purpose::FullForm, "Firefox", "firefox-esr", || is_program_installed("firefox-esr")),
    wanted(Purpose::FullForm, "WebKit's driver", "webkit2gtk-driver", || is_program_installed("WebKitWebDriver")),
    wanted(Purpose::FullForm, "a virtual screen", "xvfb", || is_program_installed("Xvfb")),
    wanted(Purpose::FullForm, "passwords for Postfix", SASL, || is_program_installed("saslpasswd2")),
    wanted(Purpose::FullForm, "a keychain", "gnome-keyring dbus-daemon dbus-bin", has_keychain),
    wanted(Purpose::FullForm, "Docker", DOCKER, || ["dockerd", "docker"].into_iter().all(is_program_installed)),
    wanted(Purpose::FullForm, "Podman", PODMAN, has_podman),
    wanted(Purpose::FullForm, "a registry of images", "docker-registry", || is_program_installed("docker-registry")),
    wanted(Purpose::FullForm, "SQLite's shell", "sqlite3", || is_program_installed("sqlite3")),
    wanted(Purpose::FullForm, "systemd", "systemd", || is_program_installed("/usr/lib/systemd/systemd")),
    wanted(Purpose::FullForm, "dpkg-shlibdeps", "dpkg-dev", || is_program_installed("dpkg-shlibdeps")),
    wanted(Purpose::Release, "mmdebstrap", "mmdebstrap", || is_program_installed("mmdebstrap")),
    required(Purpose::RabbitMq, "RabbitMQ", "rabbitmq-server", || is_program_installed("rabbitmq-server")),
    required(Purpose::Etcd, "etcd", "etcd-server", || is_program_installed("etcd")),
    required(Purpose::Redis, "Redis", "redis-server", || is_program_installed("redis-server")),
];

/// The packages that `tests/containers/engine.sh` needs. Only Debian 13 has Docker's client apart.
const DOCKER: &str = "docker.io '?exact-name(docker-cli)'";
const PODMAN: &str = "podman runc busybox-static catatonit containernetworking-plugins dnsmasq-base \
    golang-github-containernetworking-plugin-dnsname";
/// The packages with which Postfix checks a password.
const SASL: &str = "sasl2-bin libsasl2-modules";

/// Debian packages that would start background services on installation, with the names of those services.
const SERVICES: [(&str, &str); 9] = [
    ("nginx", "nginx"),
    (DOCKER, "docker.service docker.socket containerd.service"),
    (PODMAN, "podman.service podman.socket podman-auto-update.timer"),
    (SASL, "saslauthd"),
    ("docker-registry", "docker-registry"),
    ("rabbitmq-server", "rabbitmq-server epmd.service epmd.socket"),
    ("prometheus", "prometheus"),
    ("etcd-server", "etcd"),
    ("redis-server", "redis-server"),
];
/// Policy script that dpkg consults before it starts a service. It is used here to deny all starts.
const POLICY: &str = "/usr/sbin/policy-rc.d";

/// The way packages can be installed on this machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Installer {
    Root,
    /// Packages are installed through `sudo`, which works without a password on this machine.
    Sudo,
    /// The user has to run the install command.
    Person,
    /// The machine has no `apt-get`, so the Debian package names do not apply.
    NoApt,
}

/// Installs the missing system packages if this process has root rights or can use sudo. Otherwise prints how the user
/// can install them. Fails if a required package is still missing.
pub fn run(purpose: Purpose) -> Result<()> {
    install_missing(NEEDS.iter().filter(|need| purpose.includes(need.purpose)))
}

/// Like [`run`], for the named Debian packages and those that are listed together with them.
pub fn only(packages: &[&str]) -> Result<()> {
    install_missing(NEEDS.iter().filter(|need| need.package.split(' ').any(|package| packages.contains(&package))))
}

/// True if [`only`] knows the Debian package.
pub fn lists(package: &str) -> bool {
    NEEDS.iter().flat_map(|need| need.package.split(' ')).any(|listed| listed == package)
}

fn install_missing<'a>(needs: impl Iterator<Item = &'a Need>) -> Result<()> {
    let missing: Vec<&Need> = needs.filter(|need| !(need.is_here)()).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let names: Vec<&str> = missing.iter().map(|need| need.what).collect();
    eprintln!("this machine lacks {}", names.join(", "));

    let packages: Vec<&str> = missing.iter().map(|need| need.package).collect();
    let installer = Installer::find();
    match installer {
        Installer::Root | Installer::Sudo => install(installer, &packages, shell),
        Installer::Person => eprintln!("install it with\n\n    {}\n", apt_commands(installer, &packages).join(" && ")),
        Installer::NoApt => {
            eprintln!("install it with your system's package manager (Debian's names: {})", packages.join(" "))
        }
    }

    let still: Vec<&str> =
        missing.iter().filter(|need| need.required && !(need.is_here)()).map(|need| need.what).collect();
    if !still.is_empty() {
        bail!("cannot build without {}", still.join(", "));
    }
    Ok(())
}

impl Installer {
    fn find() -> Installer {
        let succeeds = |program: &str, arguments: &[&str]| {
            let mut command = Command::new(program);
            command.args(arguments).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
            command.status().is_ok_and(|status| status.success())
        };
        if !is_program_installed("apt-get") {
            Installer::NoApt
        } else if succeeds("sh", &["-c", "test \"$(id -u)\" = 0"]) {
            Installer::Root
        } else if succeeds("sudo", &["-n", "true"]) {
            Installer::Sudo
        } else {
            Installer::Person
        }
    }
}

/// Installs as many of the packages as possible. `apt-get install` installs nothing if even one name is unknown, and
/// systems that derive from Debian lack some of Debian's packages. After a failure, each package is therefore tried
/// alone.
fn install(installer: Installer, packages: &[&str], mut shell: impl FnMut(&str) -> Result<()>) {
    let mut succeeds = |command: &str| shell(command).inspect_err(|error| eprintln!("{error:#}")).is_ok();
    let [update, install_all] = apt_commands(installer, packages);
    if succeeds(&update) && !succeeds(&install_all) && packages.len() > 1 {
        for package in packages {
            let [_, install_one] = apt_commands(installer, &[package]);
            succeeds(&install_one);
        }
    }
}

/// Returns the command that updates the package lists, and the command that installs the packages.
fn apt_commands(installer: Installer, packages: &[&str]) -> [String; 2] {
    let prefix = match installer {
        Installer::Root | Installer::NoApt => "",
        Installer::Sudo | Installer::Person => "sudo ",
    };
    let names = packages.join(" ");
    let install = format!("{prefix}apt-get install --yes --no-install-recommends {names}");
    let services = SERVICES.iter().filter(|(package, _)| packages.contains(package)).map(|(_, services)| *services);
    let services: Vec<&str> = services.collect();
    let install = if services.is_empty() { install } else { without(&services.join(" "), prefix, &install) };
    [format!("{prefix}apt-get update"), install]
}

/// Wraps an install command so that the installed services start neither now nor at boot. A temporary [`POLICY`] script
/// prevents the start during the installation. If the machine already has such a script, the command keeps it, and that
/// script decides which services start.
fn without(services: &str, prefix: &str, install: &str) -> String {
    format!(
        "(made=; test -e {POLICY} || made=yes; \
         test -z \"$made\" || printf '#!/bin/sh\\nexit 101\\n' | {prefix}install -m 755 /dev/stdin {POLICY} || exit 1; \
         {install}; status=$?; \
         test -z \"$made\" || {prefix}rm -f {POLICY}; \
         ! command -v systemctl >/dev/null || {prefix}systemctl disable {services}; \
         exit $status)"
    )
}

fn shell(command: &str) -> Result<()> {
    eprintln!("+ {command}");
    let mut shell = Command::new("sh");
    shell.args(["-c", command]).env("DEBIAN_FRONTEND", "noninteractive").stdin(Stdio::null());
    let status = shell.status().with_context(|| format!("cannot run `{command}`"))?;
    if !status.success() {
        bail!("`{command}` failed: {status}");
    }
    Ok(())
}

/// True if `program` is on `PATH` or in an sbin folder, which is not always on `PATH`.
pub fn is_program_installed(program: &str) -> bool {
    let administrators = ["/usr/sbin", "/sbin"].map(PathBuf::from);
    find(program, &administrators).is_some()
}

/// Finds a program on `PATH` or in the folders `more`.
pub fn find(program: &str, more: &[PathBuf]) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path)
        .chain(more.iter().cloned())
        .map(|folder| folder.join(program))
        .find(|file| file.is_file())
}

/// Searches for libclang where RocksDB's bindings generator does: in `LIBCLANG_PATH`, then in the usual library
/// folders.
fn has_libclang() -> bool {
    let named = std::env::var_os("LIBCLANG_PATH").map(PathBuf::from);
    let usual = ["/usr/lib", "/usr/lib64", "/usr/local/lib", "/usr/local/lib64", "/lib"].map(PathBuf::from);
    let deeper = folders_in(Path::new("/usr/lib")).into_iter().flat_map(|folder| [folder.join("lib"), folder]);
    named.into_iter().chain(usual).chain(deeper).any(|folder| folder_contains_libclang(&folder))
}

/// True if protoc and the well-known protos, which are a separate package, are installed.
fn has_protoc() -> bool {
    let mut protoc = Command::new("protoc");
    protoc.args(["--descriptor_set_out=/dev/null", "google/protobuf/timestamp.proto"]);
    protoc.stderr(Stdio::null()).status().is_ok_and(|status| status.success())
}

fn has_podman() -> bool {
    ["podman", "runc", "busybox", "catatonit", "/usr/lib/cni/dnsname"].into_iter().all(is_program_installed)
}

fn has_keychain() -> bool {
    ["gnome-keyring-daemon", "dbus-daemon", "dbus-send"].into_iter().all(is_program_installed)
}

/// True if `python3 -m venv` works. That command needs the module `ensurepip`, which Debian ships in a separate
/// package.
fn has_python_venv() -> bool {
    let mut python = Command::new("python3");
    python.args(["-c", "import ensurepip"]).stderr(Stdio::null()).status().is_ok_and(|status| status.success())
}

fn folder_contains_libclang(folder: &Path) -> bool {
    let Ok(entries) = std::fs::read_dir(folder) else { return folder.is_file() && is_libclang(folder) };
    entries.flatten().any(|entry| is_libclang(&entry.path()))
}

fn is_libclang(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let library = name.starts_with("libclang.so") || name.starts_with("libclang-") && name.contains(".so");
    (library && !name.starts_with("libclang-cpp")) || name == "libclang.dylib"
}

fn folders_in(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).filter(|path| path.is_dir()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn install_command_lists_every_missing_package() {
        let commands = apt_commands(Installer::Person, &["g++", "libclang-dev"]);
        assert_eq!(
            commands.join(" && "),
            "sudo apt-get update && sudo apt-get install --yes --no-install-recommends g++ libclang-dev"
        );
        assert_eq!(apt_commands(Installer::Root, &["ccache"])[0], "apt-get update");
    }

    #[test]
    fn an_unknown_package_name_does_not_keep_the_other_packages_from_being_installed() {
        let accepted_commands = |packages: &[&str]| {
            let mut accepted = Vec::new();
            install(Installer::Root, packages, |command| {
                anyhow::ensure!(!command.contains("chromium"), "unknown package");
                accepted.push(command.replace(" --yes --no-install-recommends", ""));
                Ok(())
            });
            accepted
        };
        assert_eq!(accepted_commands(&["g++", "ccache"]), ["apt-get update", "apt-get install g++ ccache"]);
        assert_eq!(
            accepted_commands(&["g++", "chromium", "ccache"]),
            ["apt-get update", "apt-get install g++", "apt-get install ccache"]
        );
    }

    #[test]
    fn a_package_with_a_service_is_installed_without_starting_it() {
        let commands = apt_commands(Installer::Sudo, &["ccache", "prometheus"]);
        let install = &commands[1];
        let (denied, installed) = (install.find("exit 101").unwrap(), install.find("apt-get install").unwrap());
        assert!(denied < installed && install.contains("sudo rm -f /usr/sbin/policy-rc.d"), "{install}");
        assert!(install.contains("systemctl disable prometheus;"), "{install}");
    }

    #[test]
    fn fault_tests_and_rabbitmq_benchmark_do_not_install_each_others_packages() {
        assert!(Purpose::Faults.includes(Purpose::Build) && !Purpose::Faults.includes(Purpose::RabbitMq));
        assert!(Purpose::RabbitMq.includes(Purpose::Build) && !Purpose::RabbitMq.includes(Purpose::Faults));
    }

    #[test]
    fn full_form_installs_the_packages_of_the_gate_but_not_the_other_way_round() {
        assert!(Purpose::FullForm.includes(Purpose::Faults) && !Purpose::Faults.includes(Purpose::FullForm));
    }

    #[test]
    fn build_without_rocksdb_needs_no_cpp_compiler_or_libclang() {
        let needed = NEEDS.iter().filter(|need| Purpose::Trial.includes(need.purpose)).map(|need| need.package);
        assert_eq!(needed.collect::<Vec<_>>(), ["gcc"]);
    }

    #[test]
    fn libclang_is_recognised_by_its_file_name_and_similar_names_are_not() {
        for good in ["libclang.so", "libclang.so.1", "libclang-14.so.1", "libclang-14.so", "libclang.dylib"] {
            assert!(is_libclang(Path::new(good)), "{good}");
        }
        for bad in ["libclang-cpp.so.14", "libclangTooling.a", "clang", "libclang-14.a"] {
            assert!(!is_libclang(Path::new(bad)), "{bad}");
        }
    }
}
