//! Builds the program's Tokio runtime. In the test build, it can publish the counts that `bench counts` reads.

use std::io;

use tokio::runtime::{Builder, Runtime};

pub fn new() -> io::Result<Runtime> {
    let mut builder = Builder::new_multi_thread();
    builder.enable_all();
    #[cfg(all(tokio_unstable, target_os = "linux"))]
    if conclave_faults::is_counting() {
        return counted(builder);
    }
    builder.build()
}

#[cfg(all(tokio_unstable, target_os = "linux"))]
fn counted(mut builder: Builder) -> io::Result<Runtime> {
    use conclave_faults::{Count, counts_socket};
    use tokio::io::AsyncWriteExt;

    let runtime = builder.on_before_task_poll(|_| Count::Polls.add()).on_task_spawn(|_| Count::Tasks.add()).build()?;
    let name = format!("\0{}", counts_socket(std::process::id()));
    let listener = runtime.block_on(async { tokio::net::UnixListener::bind(name) })?;
    runtime.spawn(async move {
        while let Ok((mut reader, _)) = listener.accept().await {
            let totals = Count::ALL.map(|count| count.total().to_string()).join(" ");
            // A reader that has left needs no answer.
            let _ = reader.write_all(totals.as_bytes()).await;
        }
    });
    Ok(runtime)
}
