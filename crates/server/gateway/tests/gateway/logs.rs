//! Tests that tokens never appear in the log, even at trace level.

use std::process::Command;

use conclave_gateway::GatewayOptions;
use conclave_proto::v1::GetRoomRequest;
use conclave_proto::v1::room_service_client::RoomServiceClient;
use conclave_telemetry::Settings;
use tokio::net::TcpStream;
use tokio_tungstenite::client_async;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tonic::{Code, Request, Status};

use crate::await_with_timeout;
use crate::front::{Front, token};
use crate::scripted::ScriptedHost;
use crate::subscriptions::welcome;
use crate::websockets::{connect, hocuspocus_v4_token_message, named, next, say};

/// Environment variable that passes the token to the child process whose log is checked.
const SHOWN: &str = "CONCLAVE_TEST_TOKEN";

/// The logger is global to a process, so the test reruns itself in a child process and reads the child's log.
#[test]
fn no_token_is_logged() {
    if let Ok(token) = std::env::var(SHOWN) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        return runtime.block_on(show(&token));
    }
    let token = token();
    let mut logging = Command::new(std::env::current_exe().unwrap());
    let logged = logging.args(["--exact", "logs::no_token_is_logged"]).env(SHOWN, &token).output().unwrap();
    let log = String::from_utf8(logged.stderr).unwrap();
    assert!(logged.status.success(), "{log}");
    assert!(log.contains(" TRACE ") && log.contains("tungstenite"), "{log}");
    let as_hex: String = token.bytes().map(|byte| format!("{byte:02x}")).collect();
    let told: Vec<&str> = log.lines().filter(|line| line.contains(&token) || line.contains(&as_hex)).collect();
    assert!(told.is_empty(), "{}", told.join("\n"));
}

/// Presents the token to a gateway in every supported way, such as in the URL, in a header and in a Hocuspocus message.
async fn show(token: &str) {
    let settings = Settings { log: "trace".to_owned(), ..Settings::from_variables("gateway", &[]) };
    let _telemetry = conclave_telemetry::start(&settings).unwrap();
    let mut host = ScriptedHost::start().await;
    let front = Front::start(vec![host.address.clone()], GatewayOptions::default()).await;
    let in_address = connect(&front, &format!("/yjs/lab/a?token={token}")).await;
    let mut open = vec![(in_address, welcome(&mut host).await)];
    for (name, value) in
        [("authorization", format!("Bearer {token}")), ("sec-websocket-protocol", format!("conclave, bearer.{token}"))]
    {
        let mut request = "ws://gateway/yjs/lab/a".into_client_request().unwrap();
        request.headers_mut().insert(name, value.parse().unwrap());
        let stream = TcpStream::connect(&front.address).await.unwrap();
        let (in_header, _) = await_with_timeout(client_async(request, stream)).await.unwrap();
        open.push((in_header, welcome(&mut host).await));
    }
    let mut in_message = connect(&front, "/hocuspocus/lab").await;
    say(&mut in_message, &named("a", &hocuspocus_v4_token_message(token))).await;
    next(&mut in_message).await;
    open.push((in_message, welcome(&mut host).await));
    let mut request = Request::new(GetRoomRequest { name: "rooms/lab".to_owned(), ..Default::default() });
    request.metadata_mut().insert("authorization", format!("Bearer {token}").parse().unwrap());
    let mut rooms = RoomServiceClient::new(front.channel().await);
    let answering = async { host.call().await.end(Status::not_found("no such room")).await };
    let (answer, ()) = tokio::join!(rooms.get_room(request), answering);
    assert_eq!(answer.unwrap_err().code(), Code::NotFound);
}
