//! Chooses the C and C++ compilers for every build.
//!
//! Cargo rebuilds RocksDB whenever `CC` or `CXX` changes. To avoid such rebuilds, every xtask command gets the values
//! of both variables from this module.

use std::ffi::OsString;
use std::path::Path;

use anyhow::Result;

use crate::{setup, wrapper};

/// Cargo notices a change of the wrapper's name, but not of its contents. Change the name to rebuild RocksDB.
const GROUPING_COMPILER_NAME: &str = "c++-for-rocksdb";

/// Wrapper around the C++ compiler that compiles RocksDB's sources in groups. `deploy/Dockerfile` uses it too.
const GROUPING_COMPILER: &str = include_str!("../scripts/c++-for-rocksdb");

/// Returns the values for the environment variables `CC` and `CXX`. Omits a variable that the user has already set.
pub fn variables(tools: &Path) -> Result<Vec<(&'static str, OsString)>> {
    let mut variables = vec![("CXX", wrapper::install(tools, GROUPING_COMPILER_NAME, GROUPING_COMPILER)?.into())];
    if setup::is_program_installed("ccache") {
        variables.push(("CC", "ccache cc".into()));
    }
    variables.retain(|(name, _)| std::env::var_os(name).is_none());
    Ok(variables)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::process::Command;

    use super::*;

    /// Compiles `source` with the compiler wrapper `GROUPING_COMPILER`, called as the RocksDB crate's build calls it.
    /// Returns the name of the object file.
    fn compile(folder: &Path, source: &str) -> String {
        let object = format!("{}.o", source.replace('/', "-"));
        let mut compiler = Command::new("bash");
        compiler.args(["-c", GROUPING_COMPILER, GROUPING_COMPILER_NAME, "-o", &object, "-c", source]);
        compiler.envs([("CCACHE_DISABLE", "1"), ("CARGO_CFG_TARGET_ARCH", std::env::consts::ARCH)]);
        assert!(compiler.current_dir(folder).status().unwrap().success(), "{source}");
        object
    }

    #[cfg(target_arch = "x86_64")]
    #[test]
    fn only_the_source_of_crc32c_is_compiled_for_sse42_and_pclmulqdq() {
        let folder = std::env::temp_dir().join(format!("conclave xtask crc {}", std::process::id()));
        fs::create_dir_all(folder.join("rocksdb/util")).unwrap();
        fs::write(folder.join("rocksdb_lib_sources.txt"), "util/hash.cc\nutil/crc32c.cc\n").unwrap();
        // Each source fails to compile with the wrong flags.
        let sources = [
            ("rocksdb/util/hash.cc", "#if defined(__SSE4_2__) || defined(__PCLMUL__)\n#error has flags\n#endif\n"),
            ("rocksdb/util/crc32c.cc", "#if !defined(__SSE4_2__) || !defined(__PCLMUL__)\n#error no flags\n#endif\n"),
        ];
        sources.iter().for_each(|(source, text)| fs::write(folder.join(source), text).unwrap());
        let objects = sources.map(|(source, _)| compile(&folder, source));
        assert!(objects.iter().all(|object| folder.join(object).exists()));
        fs::remove_dir_all(&folder).unwrap();
    }

    #[test]
    fn sources_compiled_as_a_group_put_their_code_only_into_the_groups_first_object_file() {
        let folder = std::env::temp_dir().join(format!("conclave xtask groups {}", std::process::id()));
        fs::create_dir_all(folder.join("rocksdb/db")).unwrap();
        let mut listed: Vec<String> = (0..26).map(|number| format!("db/{number}.cc")).collect();
        let mut sources: Vec<String> = listed.iter().map(|name| format!("rocksdb/{name}")).collect();
        sources.push("build_version.cc".to_owned());
        listed.insert(3, "util/build_version.cc".to_owned());
        fs::write(folder.join("rocksdb_lib_sources.txt"), listed.join("\n")).unwrap();
        for (number, source) in sources.iter().enumerate() {
            fs::write(folder.join(source), format!("extern int count;\nint counted_{number} = ++count;\n")).unwrap();
        }
        fs::write(folder.join("main.cc"), "int count;\nint main() { return count; }\n").unwrap();

        let objects: Vec<String> = sources.iter().map(|source| compile(&folder, source)).collect();
        let has_code = |object: &&String| {
            fs::read(folder.join(object)).unwrap().windows("counted_".len()).any(|bytes| bytes == b"counted_")
        };
        let with_code: Vec<&String> = objects.iter().filter(has_code).collect();
        let linked = Command::new("c++").args(&objects).arg("main.cc").current_dir(&folder).status().unwrap();
        let counted = Command::new(folder.join("a.out")).status().ok().and_then(|status| status.code());
        fs::remove_dir_all(&folder).unwrap();

        assert_eq!(with_code, ["rocksdb-db-0.cc.o", "rocksdb-db-24.cc.o", "build_version.cc.o"]);
        assert!(linked.success());
        assert_eq!(counted, Some(27));
    }
}
