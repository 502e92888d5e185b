//! Compiles every `.proto` file of the repository with protox, so that building does not require protoc.

#[path = "build/codes.rs"]
mod codes;
#[path = "build/confidential.rs"]
mod confidential;
#[path = "build/methods.rs"]
mod methods;
#[path = "build/rules.rs"]
mod rules;

use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};

use prost_types::FileDescriptorSet;
use protox::Compiler;
use protox::prost::Message;

const PROTO_FOLDER: &str = "../../../proto";

fn main() -> Result<(), Box<dyn Error>> {
    // Read the variable at run time instead of with `env!`. Checkouts may share a target folder, so a path compiled
    // into this script could point to another checkout.
    let root = PathBuf::from(std::env::var("CARGO_MANIFEST_DIR")?).join(PROTO_FOLDER);
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    // Cargo watches the directory recursively, so new files are picked up automatically. The path is relative,
    // because cargo would take another checkout's absolute path for a change.
    println!("cargo::rerun-if-changed={PROTO_FOLDER}");

    // Generate the internal package first. It imports some public files, so this step also writes an incomplete version
    // of the public package. The next step overwrites that with the complete version.
    let internal = compile(&root, &find_proto_files(&root.join("conclave/internal"))?)?;
    configure().compile_fds(internal.file_descriptor_set())?;

    let public = compile(&root, &find_proto_files(&root.join("conclave/v1"))?)?;
    let services = rules::services(&public.descriptor_pool())?;
    fs::write(out.join("methods.rs"), methods::generate(&services))?;
    fs::write(out.join("codes.rs"), codes::generate(&public.descriptor_pool())?)?;
    fs::write(out.join("confidential.rs"), confidential::generate())?;
    // The conversion below drops custom options, which the HTTP API needs.
    fs::write(out.join("public_with_comments.binpb"), public.encode_file_descriptor_set())?;
    let mut public = public.file_descriptor_set();
    fs::write(out.join("public.binpb"), without_source_info(public.clone()).encode_to_vec())?;
    // These services are called and served through the method table, so stubs would only cost compile time.
    let is_native = |method: &rules::Method| matches!(&*method.kind, "SERVICE" | "BUNDLE");
    let native = services.iter().filter(|service| service.methods.iter().all(is_native));
    let native: Vec<&str> = native.map(|service| service.name.as_str()).collect();
    for file in &mut public.file {
        file.service.retain(|service| !native.contains(&service.name()));
    }

    let boxed = services.iter().flat_map(|service| &service.methods).filter(|method| method.has_large_response);
    let boxed = boxed
        .filter_map(|method| method.frame.as_ref())
        .fold(configure(), |config, body| config.boxed(format!(".conclave.v1.ServerFrame.body.{}", body.name())));
    boxed
        // Default stubs let test servers implement only the methods that they need. Hosts implement every method,
        // through the macro `for_each_service!`.
        .generate_default_stubs(true)
        .skip_debug(confidential::paths())
        // Use the `Status` type of tonic-types, so that its helpers also work on session frames.
        .extern_path(".google.rpc", "::tonic_types::pb")
        // Use a hand-written `EventBatch`, so that each event is encoded once for all recipients.
        .extern_path(".conclave.v1.EventBatch", "crate::events::EventBatch")
        .compile_fds(public)?;
    generate_session_server_with_custom_frame_type(&root, &out.join("received"))
}

fn configure() -> tonic_prost_build::Builder {
    tonic_prost_build::configure()
        // Do not generate the `connect` constructor. Callers already have a channel, and the name would clash with the
        // RPC `Connect`.
        .build_transport(false)
        .bytes(".")
        .btree_map(".")
        .codec_path("crate::codec::MessageCodec")
}

/// Generates a second `SessionService` server whose inbound frame type is `ReceivedFrame` (`src/received.rs`).
fn generate_session_server_with_custom_frame_type(root: &Path, out: &Path) -> Result<(), Box<dyn Error>> {
    let mut sessions = compile(root, &[root.join("conclave/v1/session_service.proto")])?.file_descriptor_set();
    sessions.file.retain(|file| !file.service.is_empty());
    fs::create_dir_all(out)?;
    tonic_prost_build::configure()
        .build_client(false)
        .build_transport(false)
        .codec_path("crate::codec::MessageCodec")
        .extern_path(".conclave.v1", "crate::v1")
        .extern_path(".conclave.v1.ClientFrame", "crate::received::ReceivedFrame")
        .out_dir(out)
        .compile_fds(sessions)?;
    Ok(())
}

fn find_proto_files(folder: &Path) -> Result<Vec<PathBuf>, Box<dyn Error>> {
    let mut found = Vec::new();
    let mut folders = vec![folder.to_path_buf()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder)? {
            let path = entry?.path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "proto") {
                found.push(path);
            }
        }
    }
    // Sort, because directory order differs between machines and the descriptor must be reproducible.
    found.sort();
    Ok(found)
}

fn compile(root: &Path, files: &[PathBuf]) -> Result<Compiler, Box<dyn Error>> {
    let mut compiler = Compiler::new([root])?;
    compiler.include_imports(true).include_source_info(true).open_files(files)?;
    Ok(compiler)
}

/// Strips comments and source positions, which do not affect the wire format.
fn without_source_info(mut set: FileDescriptorSet) -> FileDescriptorSet {
    for file in &mut set.file {
        file.source_code_info = None;
    }
    set
}
