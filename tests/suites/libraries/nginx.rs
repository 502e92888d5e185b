//! Runs nginx before a gateway.

use anyhow::Result;
use conclave_tests::cluster::free_address;
use conclave_workload::patience::eventually;
use tempfile::TempDir;
use tokio::net::TcpStream;
use tokio::process::Command;

use super::Program;

pub struct Nginx {
    /// A URL with a path, which passes only HTTP/1 and WebSockets.
    pub http: String,
    pub grpc: String,
    _program: Program,
    _folder: TempDir,
}

impl Nginx {
    pub async fn start(gateway: &str) -> Result<Nginx> {
        let folder = tempfile::tempdir()?;
        let [http, grpc] = [free_address()?.to_string(), free_address()?.to_string()];
        let settings = include_str!("nginx.conf").replace("HTTP_ADDRESS", &http).replace("GRPC_ADDRESS", &grpc);
        // nginx gives its folders to this user, and a user namespace has no other.
        let user = if rustix::process::geteuid().is_root() { "user root;" } else { "" };
        std::fs::write(
            folder.path().join("nginx.conf"),
            settings.replace("GATEWAY", gateway.trim_start_matches("http://")) + user,
        )?;
        let mut command = Command::new("nginx");
        command.env("PATH", format!("{}:/usr/sbin", std::env::var("PATH")?));
        command.args(["-e", "log", "-c", "nginx.conf", "-p"]).arg(folder.path());
        let program = Program::start(command)?;
        eventually("nginx", || async { Ok(TcpStream::connect(&grpc).await?) }).await?;
        Ok(Nginx {
            http: format!("http://{http}/conclave"),
            grpc: format!("http://{grpc}"),
            _program: program,
            _folder: folder,
        })
    }
}
