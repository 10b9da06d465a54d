//! Stories that other tests run.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use stormglass::checker::models::kv::Kv;
use stormglass::{Stage, Weather};

const SECOND: Duration = Duration::from_secs(1);

/// A store for one value. An empty line reads it. Without `SYNCS_FOLDER`, a power loss may undo a rename.
fn serve(syncs_folder: bool) -> io::Result<()> {
    for stream in TcpListener::bind("0.0.0.0:7")?.incoming() {
        let (stream, mut line) = (stream?, String::new());
        stream.set_read_timeout(Some(SECOND))?;
        if BufReader::new(&stream).read_line(&mut line).is_ok() && line.len() > 1 {
            fs::write("/new", &line)?;
            File::open("/new")?.sync_all()?;
            fs::rename("/new", "/value")?;
            if syncs_folder {
                File::open("/")?.sync_all()?;
            }
        }
        _ = (&stream).write_all(&fs::read("/value").unwrap_or(b"\n".into()));
    }
    Ok(())
}

async fn call(value: &str) -> io::Result<Option<String>> {
    let (mut stream, mut line) = (TcpStream::connect("server:7")?, String::new());
    stream.set_read_timeout(Some(SECOND))?;
    stream.write_all(format!("{value}\n").as_bytes())?;
    BufReader::new(stream).read_line(&mut line)?;
    let value = line.strip_suffix('\n').ok_or(io::ErrorKind::UnexpectedEof)?;
    Ok(Some(value.to_owned()).filter(|value| !value.is_empty()))
}

#[stormglass::story(seeds = 60, from = 2, shrink = "10m")]
#[ignore = "part of other tests"]
async fn a_put_is_durable(stage: Stage) {
    let syncs_folder = std::env::var_os("SYNCS_FOLDER").is_some();
    let server = stage.world().process("server", move || serve(syncs_folder));
    let history = stage.history(Kv::default());
    let clients = stage.clients(2, 8, async move |mut me| {
        while let Some(step) = me.next_step().await {
            _ = history.get("x", call("")).await;
            _ = history.put("x", step.unique(), call(step.unique())).await;
        }
    });
    stage.storm(Weather::lasting(SECOND, 4 * SECOND).power_losses().every_kind(), &[server], &clients).await;
}

fn parse_reply() {
    panic!("a reply with \x1b[2J");
}

#[stormglass::story(seeds = 1, from = 7, corpus = "kept", shrink = "1ms")]
#[ignore = "part of other tests"]
async fn a_process_panics(stage: Stage) {
    stage.world().process("server", parse_reply);
    stormglass::sim::time::sleep(SECOND).await;
}

#[stormglass::story(seeds = 1, from = 1)]
#[ignore = "part of other tests"]
async fn an_executable_aborts(stage: Stage) {
    let program = stormglass::sim::process::Program::new("sh").args(["-c", "kill -ABRT $$"]);
    let node = stage.world().exec("shell", program);
    assert!(stage.world().wait(node).await.is_success());
}

#[stormglass::story]
#[ignore = "part of other tests"]
async fn depends_on_the_host(_: Stage) {
    let pid = stormglass::sim::guard::suspend(std::process::id);
    stormglass::sim::time::sleep(Duration::from_micros(pid.into())).await;
}

#[stormglass::story(native = true)]
#[ignore = "part of other tests"]
async fn is_refused(stage: Stage) {
    stage.world().process("server", || ());
}

/// Fails in half of the seeds. Setting `EDITED` simulates a code change after which the other half fails.
#[stormglass::story(seeds = 1, from = 1, shrink = "1ms")]
#[ignore = "part of other tests"]
async fn a_coin_decides(stage: Stage) {
    assert!(stage.seed().0 % 2 == u64::from(std::env::var_os("EDITED").is_some()));
}

#[stormglass::story(seeds = 1, from = 1, native = true)]
#[ignore = "part of other tests"]
async fn fails_in_one_mode(_: Stage) {
    assert!(!std::env::var("MODE").is_ok_and(|mode| mode.starts_with("hunter")), "the mode is wrong");
}

#[stormglass::story(seeds = 1, from = 1, native = true)]
#[ignore = "part of other tests"]
async fn fails_after_many_outages(stage: Stage) {
    let world = stage.world();
    let server = world.node("server", std::future::pending::<()>);
    for _ in 0..12 {
        world.pause(server);
        stormglass::sim::time::sleep(SECOND).await;
        world.crash(server);
        stormglass::sim::time::sleep(SECOND).await;
        world.restart(server);
    }
    stage.fail("the server keeps its data", "it has lost them");
}

/// One slow message is enough to fail.
#[stormglass::story(from = 0, native = true)]
#[ignore = "part of other tests"]
async fn no_message_is_slow(stage: Stage) {
    use stormglass::sim::net::UdpSocket;
    let world = stage.world();
    stage.client("sender", async move {
        let socket = UdpSocket::bind("0.0.0.0:1").await.unwrap();
        for _ in 0..100 {
            stormglass::sim::time::sleep(SECOND / 10).await;
            socket.send_to(&world.now().as_nanos().to_le_bytes(), "receiver:1").await.unwrap();
        }
    });
    stage.client("receiver", async move {
        let socket = UdpSocket::bind("0.0.0.0:1").await.unwrap();
        let mut latencies = std::collections::BTreeSet::new();
        for _ in 0..100 {
            let mut sent = [0; 16];
            socket.recv(&mut sent).await.unwrap();
            latencies.insert(world.now().as_nanos() - u128::from_le_bytes(sent));
        }
        assert!(latencies.len() == 1, "a message is slower than another");
    });
}
