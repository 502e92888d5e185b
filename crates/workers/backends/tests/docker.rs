//! Runs the Docker back end against a real engine. Every address here is a server of this test, in its own namespace.

use std::io::Write;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use conclave_backends::*;
use futures::{SinkExt, StreamExt, TryStreamExt, stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

const TEST: &str = "containers_and_images_stay_within_their_limits_and_projects";
const INSIDE: &str = "CONCLAVE_TEST_BESIDE_ENGINE";
const BUSYBOX: &str = "localhost/busybox:1";
const REGISTRY: &str = "127.0.0.1:5000";

#[tokio::test]
async fn containers_and_images_stay_within_their_limits_and_projects() -> Result<()> {
    if std::env::var_os(INSIDE).is_some() {
        return tokio::time::timeout(Duration::from_secs(300), Box::pin(beside_engine())).await?;
    }
    let needs = "command -v dockerd && command -v docker-registry && unshare --net --mount true";
    if !Command::new("sh").args(["-c", needs]).output()?.status.success() {
        writeln!(std::io::stdout(), "\nskipped: {TEST}: it needs root, Docker and docker-registry")?;
        return Ok(());
    }
    let mut script = Command::new("../../../tests/containers/engine.sh");
    script.arg(std::env::current_exe()?).args(["--exact", TEST, "--nocapture"]).env(INSIDE, "1");
    ensure!(script.status()?.success(), "the test failed beside an engine");
    Ok(())
}

async fn beside_engine() -> Result<()> {
    serve(7080, "gateway").await?;
    serve(7100, "host").await?;
    let folder = tempfile::tempdir()?;
    let options = DockerOptions {
        cluster: "test".into(),
        socket: folder.path().join("socket"),
        folder: folder.path().into(),
        trash: folder.path().join("trash"),
        reach: None,
        capabilities: Capabilities::None,
        allowed_images: format!("localhost/*,{REGISTRY}/*").parse().map_err(anyhow::Error::msg)?,
        relay_to: Some("127.0.0.1:7080".parse()?),
        limits: Limits { memory_bytes: 64 << 20, cpu_millis: 900, processes: 40 },
    };
    let backend = docker(options.clone());
    let backend = &*backend;
    // The engine is away before its first answer, and again after it.
    for _ in 0..2 {
        let _ = std::fs::remove_file(&options.socket);
        assert!(matches!(backend.run(spec("a", "a", "true")).await, Err(BackendError::Unavailable(_))));
        assert!(matches!(backend.remove("a").await, Err(BackendError::Unavailable(_))));
        std::os::unix::fs::symlink(std::env::var("DOCKER_HOST")?.trim_start_matches("unix://"), &options.socket)?;
        assert_eq!(backend.list(&Labels::new()).await?, []);
    }
    // Podman 4.3 sometimes kills a build's RUN step while other containers start or stop.
    Box::pin(images(backend)).await?;
    let without_list = docker(DockerOptions { allowed_images: AllowedImages::default(), ..options.clone() });
    Box::pin(unlisted_registry_is_refused(&*without_list)).await;
    tokio::try_join!(Box::pin(containers(backend)), Box::pin(bad_specs(backend)))?;
    let usual = docker(DockerOptions { capabilities: Capabilities::Usual, ..options.clone() });
    for (id, backend, code) in [("none", backend, 1), ("usual", &*usual, 0)] {
        backend.run(spec(id, "a", "touch /tmp/a; chown 7 /tmp/a")).await?;
        assert_eq!(backend.wait(id).await?, code, "{id}");
    }
    // Docker has addresses for about 30 networks.
    for project in (0..35).map(|number| format!("p{number}")) {
        backend.run(spec(&project, &project, "true")).await?;
        backend.remove(&project).await?;
    }
    assert_eq!(docker(DockerOptions { cluster: "other".into(), ..options }).list(&Labels::new()).await?, []);
    for project in ["a", "b"] {
        backend.remove_project(project).await?;
        assert_eq!(backend.list_images(&scope(project)).await?, []);
    }
    assert_eq!(backend.list(&Labels::new()).await?, []);
    assert_eq!(folder.path().join("mounts").read_dir()?.count(), 0);
    Ok(())
}

async fn containers(backend: &dyn Backend) -> Result<()> {
    let mut web = spec("web", "a", "trap 'exit 7' TERM; httpd -p 80 -h /site; echo up; sleep 300 & wait");
    web.labels.insert("room".into(), "Any text, é=1".into());
    web.mounts = vec![
        mount("/site/index.html", Source::File(b"page".into())),
        mount("/tools", Source::Image { image: BUSYBOX.into(), subpath: "bin".into() }),
        Mount { read_only: false, ..mount("/scratch", Source::Empty) },
    ];
    tokio::select! {
        started = backend.run(web.clone()) => started?,
        () = seems_to_end(backend, "web") => bail!("a worker would have taken its folders away during the start"),
    };
    assert_eq!(backend.run(web.clone()).await, Err(BackendError::Exists));
    assert_eq!(backend.list(&web.labels).await?.len(), 1);
    backend.logs("web", Logs { follow: true, tail: None }).await?.try_next().await?.context("no log")?;
    let mut connection = backend.connect("web", 80).await?;
    connection.write_all(b"GET / HTTP/1.0\r\n\r\n").await?;
    let mut page = String::new();
    connection.read_to_string(&mut page).await?;
    assert!(page.ends_with("page"), "{page}");
    assert_eq!(backend.connect("web", 81).await.err(), Some(BackendError::NotListening(81)));

    let probe = "hostname -i; tr a-z A-Z; grep -E 'CapBnd|NoNewPrivs' /proc/self/status
        for path in /new /site/index.html /scratch/new /tmp/new; do /tools/busybox touch $path && echo wrote $path; done
        nc conclave.internal 7080; nc conclave.internal 7100; nc 127.0.0.1 7100; cd /sys/fs/cgroup
        cat pids.max memory.max cpu.max pids/pids.max memory/memory.limit_in_bytes cpu/cpu.cfs_quota_us | cut -d' ' -f1
        exit 3";
    let report = exec(backend, probe, None).await?;
    let (address, report) = report.split_once('\n').context("no address")?;
    let expected = "INPUT\nCapBnd:\t0000000000000000\nNoNewPrivs:\t1\nwrote /scratch/new\nwrote /tmp/new\n\
        gateway\n40\n67108864\n90000\nexit 3";
    assert_eq!(report, expected);
    // The engine applies a size a moment after it has accepted it.
    let script = "read line; until stty size 2>&1 | grep 91; do :; done";
    let terminal = exec(backend, script, Some(TerminalSize { width: 91, height: 17 })).await?;
    assert!(terminal.ends_with("17 91\r\nexit 0"), "{terminal:?}");

    let visit = format!("nc -w 1 {address} 80 -e true");
    for (project, code) in [("a", 0), ("b", 1)] {
        backend.run(spec(project, project, &visit)).await?;
        assert_eq!(backend.wait(project).await?, code, "a visit from project {project}");
    }
    backend.stop("web", Stop::Gracefully).await?;
    assert_eq!(backend.wait("web").await?, 7);
    assert_eq!(text(backend.logs("web", Logs::default()).await).await?, "up\n");
    assert_eq!(backend.exec("web", Exec::default()).await.err(), Some(BackendError::NotRunning));
    Ok(())
}

async fn seems_to_end(backend: &dyn Backend, id: &str) {
    while !matches!(backend.inspect(id).await, Ok(Container { state: State::Exited { .. }, .. })) {}
}

async fn bad_specs(backend: &dyn Backend) -> Result<()> {
    let good = || spec("bad", "a", "true");
    let outside = Source::Image { image: BUSYBOX.into(), subpath: "..".into() };
    for (spec, reason) in [
        (ContainerSpec { image: "localhost/missing:1".into(), ..good() }, "localhost/missing:1 is not available"),
        (ContainerSpec { command: vec!["missing".into()], ..good() }, "not found"),
        (ContainerSpec { mounts: vec![mount("/a:b", Source::Empty)], ..good() }, "mounts: "),
        (ContainerSpec { mounts: vec![mount("/a", outside)], ..good() }, "has no `..`"),
    ] {
        let error = backend.run(spec).await.unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
        assert_eq!(backend.inspect("bad").await, Err(BackendError::NotFound));
    }
    let greedy = "yes $(printf %04000d 0) | head -c 9000000; dd if=/dev/zero of=/dev/null bs=100M count=1";
    backend.run(spec("greedy", "a", greedy)).await?;
    assert_eq!(backend.wait("greedy").await?, 137);
    assert!(text(backend.logs("greedy", Logs::default()).await).await?.len() >= 9_000_000);
    Ok(())
}

async fn images(backend: &dyn Backend) -> Result<()> {
    let config = format!(
        "{{version: 0.1, storage: {{filesystem: {{rootdirectory: /run/registry}}}}, http: {{addr: '{REGISTRY}'}}}}"
    );
    std::fs::write("/run/registry.yaml", config)?;
    let mut registry = Command::new("docker-registry");
    let mut registry =
        registry.args(["serve", "/run/registry.yaml"]).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
    let own = "localhost/own:1";
    let remote = &format!("{REGISTRY}/app:1");
    let tags = async |project| {
        anyhow::Ok(
            backend.list_images(&scope(project)).await?.into_iter().flat_map(|image| image.tags).collect::<Vec<_>>(),
        )
    };

    // The build fails if it reaches the hosts' port.
    build(backend, "a", own, format!("FROM {BUSYBOX}\nRUN ! nc 127.0.0.1 7100")).await?;
    build(backend, "a", remote, format!("FROM {own}\nLABEL word=1")).await?;
    assert_eq!(backend.list_images(&scope("b")).await?, []);
    for error in [
        backend.run(ContainerSpec { image: own.into(), ..spec("foreign", "b", "true") }).await.err(),
        build(backend, "b", "copy", format!("FROM scratch\nCOPY --from={own} / /")).await.err(),
        backend.save_image(&scope("b"), own).await.err(),
        backend.delete_image(&scope("b"), &backend.list_images(&scope("a")).await?[0].id).await.err(),
        backend.delete_image(&scope("b"), BUSYBOX).await.err(),
        text(backend.push_image(&scope("b"), remote, &[]).await).await.err(),
    ] {
        assert!(matches!(error, Some(BackendError::NoImage { .. })), "{error:?}");
    }

    text(backend.load_image(&scope("b"), backend.save_image(&scope("a"), own).await?).await).await?;
    assert_eq!(tags("b").await?, [own]);
    backend.delete_image(&scope("b"), own).await?;
    let garbage = stream::iter([Ok("no archive".into())]).boxed();
    assert!(matches!(
        backend.load_image(&scope("b"), garbage).await,
        Err(BackendError::Invalid { field: "archive", .. })
    ));
    while TcpStream::connect(REGISTRY).await.is_err() {
        ensure!(registry.try_wait()?.is_none(), "the registry has ended");
    }
    text(backend.push_image(&scope("a"), remote, &[]).await).await?;
    text(backend.pull_image(&scope("b"), remote, &[]).await).await?;
    assert_eq!(tags("b").await?, [remote.as_str()]);
    assert_eq!(tags("a").await?.len(), 2);

    let make = format!(
        "printf 'FROM {BUSYBOX}\\nONBUILD RUN true' | BUILDAH_FORMAT=docker $TEST_ENGINE build -t localhost/trigger -"
    );
    ensure!(Command::new("sh").args(["-c", &make]).output()?.status.success());
    text(backend.load_image(&scope("b"), backend.save_image(&scope("b"), "localhost/trigger").await?).await).await?;
    let error = build(backend, "b", own, "FROM localhost/trigger".into()).await.unwrap_err();
    assert!(error.to_string().contains("has ONBUILD"), "{error}");
    Ok(())
}

/// The registry gives its image to the machine without a login, and the project `a` has that image.
async fn unlisted_registry_is_refused(backend: &dyn Backend) {
    let remote = &format!("{REGISTRY}/app:1");
    for error in [
        backend.run(ContainerSpec { image: remote.clone(), ..spec("unlisted", "c", "true") }).await.err(),
        build(backend, "c", "copy", format!("FROM {remote}")).await.err(),
        text(backend.pull_image(&scope("c"), remote, &[]).await).await.err(),
        text(backend.push_image(&scope("a"), remote, &[]).await).await.err(),
    ] {
        assert!(format!("{error:?}").contains("containers.allowed_images lacks"), "{error:?}");
    }
    let is_podman = std::env::var("TEST_ENGINE").is_ok_and(|engine| engine == "podman");
    assert_eq!(backend.pull_image(&scope("c"), BUSYBOX, &[]).await.is_err(), is_podman);
}

fn spec(id: &str, project: &str, script: &str) -> ContainerSpec {
    ContainerSpec {
        id: id.into(),
        project: project.into(),
        image: BUSYBOX.into(),
        command: shell(script),
        ..Default::default()
    }
}

fn scope(project: &str) -> ImageScope {
    ImageScope::of_project(project)
}

fn shell(script: &str) -> Vec<String> {
    ["sh", "-c", script].map(String::from).into()
}

fn mount(path: &str, source: Source) -> Mount {
    Mount { path: path.into(), read_only: true, source }
}

async fn serve(port: u16, name: &'static str) -> Result<()> {
    let listener = TcpListener::bind(("127.0.0.1", port)).await?;
    tokio::spawn(async move {
        while let Ok((mut connection, _)) = listener.accept().await {
            let _ = connection.write_all(format!("{name}\n").as_bytes()).await;
        }
    });
    Ok(())
}

/// Runs a script in the container `web` with a line of input, and returns its standard output and exit code.
async fn exec(backend: &dyn Backend, script: &str, terminal: Option<TerminalSize>) -> Result<String> {
    let Process { mut input, output } =
        backend.exec("web", Exec { command: shell(script), terminal, mark: None }).await?;
    input.send(Input::Bytes("input\n".into())).await?;
    drop(input);
    let output = output.map_ok(|piece| match piece {
        ExecOutput::Stdout(bytes) => bytes,
        ExecOutput::Stderr(_) => Default::default(),
        ExecOutput::Exit(code) => format!("exit {code}").into(),
    });
    Ok(text(Ok(output.boxed())).await?)
}

async fn build(backend: &dyn Backend, project: &str, tag: &str, dockerfile: String) -> Result<String, BackendError> {
    let build = Build { tag: tag.into(), context: stream::empty().boxed(), dockerfile, credentials: Vec::new() };
    text(backend.build_image(&scope(project), build).await).await
}

async fn text(chunks: Result<Chunks, BackendError>) -> Result<String, BackendError> {
    chunks?.map_ok(|bytes| String::from_utf8_lossy(&bytes).into_owned()).try_collect().await
}
