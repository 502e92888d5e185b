//! Exchanges messages with the table server.
//!
//! Standard input is a socket. Each message follows its size, as four big-endian bytes.

use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use conclave_proto::google::rpc;
use conclave_proto::internal::v1::engine_input::Kind as Input;
use conclave_proto::internal::v1::engine_output::Kind as Output;
use conclave_proto::internal::v1::{EngineInput, EngineOutcome, EngineOutput, TableReply};
use parking_lot::Mutex;
use prost::Message;

use crate::store::{Changes, Server};
use crate::{Head, Methods, Result, Store, confinement};

/// Stack of the thread that runs calls. Planning a query recurses.
const STACK_BYTES: usize = 32 << 20;
/// Number of messages that are read ahead.
const INPUTS_AHEAD: usize = 2;

#[derive(Clone)]
struct Link {
    inputs: Arc<Mutex<Receiver<Input>>>,
    socket: Arc<File>,
}

/// Serves calls until the table server closes the socket, even in the middle of a call. Creates and empties `folder`.
#[expect(clippy::disallowed_methods, reason = "this is the binary")]
pub fn run(folder: &Path, memory_bytes: &str, time_limit_ms: &str) -> io::Result<()> {
    let time_limit = Duration::from_millis(time_limit_ms.parse().map_err(io::Error::other)?);
    fs::create_dir_all(folder)?;
    confinement::enter(folder, memory_bytes.parse().map_err(io::Error::other)?)?;
    let socket = Arc::new(File::from(io::stdin().as_fd().try_clone_to_owned()?));
    let (tx, rx) = sync_channel(INPUTS_AHEAD);
    let link = Link { inputs: Arc::new(Mutex::new(rx)), socket: socket.clone() };
    let files = folder.to_owned();
    std::thread::Builder::new().stack_size(STACK_BYTES).spawn(move || serve(link, files, time_limit))?;
    let mut socket = BufReader::new(socket);
    while receive(&mut socket).is_ok_and(|input| tx.send(input).is_ok()) {}
    // The table server may have been killed. The folder itself is an entry of that server's folder, and so out of reach.
    fs::read_dir(folder)?.flatten().for_each(|file| drop(fs::remove_file(file.path())));
    Ok(())
}

/// Ends the process when a panic unwinds the thread that runs calls.
struct ExitOnPanic;

impl Drop for ExitOnPanic {
    fn drop(&mut self) {
        if std::thread::panicking() {
            std::process::exit(1);
        }
    }
}

fn serve(link: Link, folder: PathBuf, time_limit: Duration) -> io::Result<()> {
    let _guard = ExitOnPanic;
    let methods = Methods::all();
    let mut store = Store::new(Box::new(link.clone()), folder, time_limit);
    // From here on, the table server blames a call for the end of this process.
    link.send(Output::Progress(true), &mut io::empty())?;
    loop {
        match link.next()? {
            Input::Head(head) => store.register(head),
            Input::Call(call) => {
                let now_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
                link.finish(methods.run(&mut store, &call, now_ms))?;
            }
            Input::Snapshot(key) => link.finish(store.snapshot(&key))?,
            Input::ParkSpools(prefix) => {
                // The server ends the engine next.
                store.park_databases();
                link.finish(store.transact(&|store| store.park_spools(&prefix).map(|()| Vec::new())))?
            }
            Input::ResumeSpools(prefix) => {
                link.finish(store.transact(&|store| store.resume_spools(&prefix).map(|()| Vec::new())))?
            }
            Input::Records(_) => return Err(unexpected()),
        }
    }
}

fn receive(socket: &mut impl Read) -> io::Result<Input> {
    let mut size = [0; 4];
    socket.read_exact(&mut size)?;
    let mut message = vec![0; u32::from_be_bytes(size) as usize];
    socket.read_exact(&mut message)?;
    EngineInput::decode(Bytes::from(message))?.kind.ok_or_else(unexpected)
}

impl Link {
    fn next(&self) -> io::Result<Input> {
        self.inputs.lock().recv().map_err(io::Error::other)
    }

    fn finish(&self, result: Result<(Vec<u8>, Changes)>) -> io::Result<()> {
        match result {
            Ok((response, mut changes)) => {
                let reply = Some(TableReply { response: response.into(), ..Default::default() });
                let (snapshots_due, unfinished) = (changes.snapshots_due(), changes.is_unfinished);
                let outcome = EngineOutcome { reply, snapshots_due, unfinished, changes: changes.databases };
                self.send(Output::Outcome(outcome), &mut changes.records)
            }
            Err(error) => {
                let error = rpc::Status::from(error.0).encode_to_vec().into();
                let reply = Some(TableReply { error, ..Default::default() });
                self.send(Output::Outcome(EngineOutcome { reply, ..Default::default() }), &mut io::empty())
            }
        }
    }

    fn send(&self, output: Output, records: &mut dyn Read) -> io::Result<()> {
        let message = EngineOutput { kind: Some(output) }.encode_to_vec();
        let mut socket = BufWriter::with_capacity(64 << 10, &*self.socket);
        socket.write_all(&(message.len() as u32).to_be_bytes())?;
        socket.write_all(&message)?;
        io::copy(records, &mut socket)?;
        socket.flush()
    }
}

impl Server for Link {
    fn load(&mut self, head: &Head, target: &mut dyn Write) -> io::Result<()> {
        self.send(Output::Load(head.clone()), &mut io::empty())?;
        // Read to the end even if the disk is full, so that the next message is a call again.
        let mut written = Ok(());
        loop {
            match self.next()? {
                Input::Records(bytes) if bytes.is_empty() => return written,
                Input::Records(bytes) => written = written.and_then(|()| target.write_all(&bytes)),
                _ => return Err(unexpected()),
            }
        }
    }

    fn report_progress(&mut self) -> io::Result<()> {
        self.send(Output::Progress(true), &mut io::empty())
    }
}

fn unexpected() -> io::Error {
    io::Error::other("unexpected message from the table server")
}
