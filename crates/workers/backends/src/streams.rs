//! Byte streams that both back ends need.

use std::net::IpAddr;
use std::pin::Pin;
use std::time::Duration;

use futures::channel::mpsc;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt, TryStreamExt};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_util::io::ReaderStream;

use crate::{BackendError, Chunks, Connection, ExecOutput, Input, Process, TerminalSize};

pub const CHUNK_BYTES: usize = 64 * 1024;
/// Pieces of input that wait for a program before their sender has to wait.
const QUEUED_INPUTS: usize = 8;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

pub fn chunks(reader: impl AsyncRead + Send + 'static) -> Chunks {
    ReaderStream::with_capacity(reader, CHUNK_BYTES).err_into().boxed()
}

pub async fn connect(address: Option<&str>, port: u16) -> Result<Box<dyn Connection>, BackendError> {
    let address: IpAddr = address.and_then(|text| text.parse().ok()).ok_or(BackendError::NotRunning)?;
    let Ok(Ok(connection)) = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect((address, port))).await else {
        return Err(BackendError::NotListening(port));
    };
    connection.set_nodelay(true)?;
    Ok(Box::new(connection))
}

/// Returns a process whose output stream also delivers the input, so that it needs no task.
pub fn process(
    mut stdin: Pin<Box<dyn AsyncWrite + Send>>,
    resize: Box<dyn Fn(TerminalSize) -> BoxFuture<'static, ()> + Send>,
    size: Option<TerminalSize>,
    output: BoxStream<'static, Result<ExecOutput, BackendError>>,
) -> Process {
    let (input, inputs) = mpsc::channel(QUEUED_INPUTS);
    let mut inputs = stream::iter(size).map(Input::Resize).chain(inputs).boxed();
    // A program may end without reading its input, so failed writes are no errors.
    let deliver = async move {
        while let Some(input) = inputs.next().await {
            match input {
                Input::Bytes(bytes) => drop(stdin.write_all(&bytes).await),
                Input::Resize(size) => resize(size).await,
            }
        }
        let _ = match size {
            // A terminal's input ends with Ctrl-D. Closing it would also cut off the output.
            Some(_) => stdin.write_all(b"\x04").await,
            None => stdin.shutdown().await,
        };
        std::future::pending::<()>().await;
    };
    Process { input, output: output.take_until(deliver.boxed()).boxed() }
}
