//! Tests of what the commands tell in the program's own terms.

use std::io::{self, BufRead, BufReader, Write};
use std::time::Duration;

use stormglass::checker::models::kv::Kv;
use stormglass::sim::time::sleep;
use stormglass::sim::{net, rand};
use stormglass::{Stage, Story};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::Test;
use crate::shell::{alone, call};

pub(crate) const TESTS: &[Test] = &[
    ("a_reduced_failure_is_told_once_with_its_cause", cause),
    ("logs_have_node_and_time_and_stay_text", logs),
    ("a_blocked_world_ends_with_the_place", blocked),
    ("a_retry_that_is_executed_again_is_told", retry),
    ("a_wrong_port_is_named", wrong_port),
];

pub(crate) fn stories() -> Vec<Story> {
    vec![
        Story::new("told/forgets", "A note survives a power loss", forgets),
        Story::new("told/retries", "A put takes effect once", retries),
        Story::new("told/blocks", "A channel of std", |_| async {
            let (_sender, receiver) = std::sync::mpsc::channel::<()>();
            _ = receiver.recv();
        }),
        Story::new("told/misdials", "The port is wrong", |stage| async move {
            stage.world().node("server", || async {
                net::TcpListener::bind("0.0.0.0:80").await?.accept().await.map(drop)
            });
            _ = net::TcpStream::connect("server:81").await;
            std::future::pending().await
        }),
    ]
}

/// Keeps the line that it gets in a file, whose directory it does not sync.
fn notary() -> io::Result<()> {
    println!("has {:?}\x1b[2J", std::fs::read_to_string("note").ok());
    let (mut stream, _) = std::net::TcpListener::bind("0.0.0.0:7")?.accept()?;
    let mut line = String::new();
    BufReader::new(&stream).read_line(&mut line)?;
    tracing::warn!("keeps a note");
    std::fs::write("note", line)?;
    stream.write_all(b"OK\n")?;
    std::thread::park();
    Ok(())
}

async fn forgets(stage: Stage) {
    let (world, pause) = (stage.world(), || sleep(Duration::from_millis(1000 + rand::below(2))));
    let notary = world.process("notary", notary);
    pause().await;
    world.process("client", || {
        let mut stream = std::net::TcpStream::connect("notary:7")?;
        stream.write_all(b"KEEP \x1b]0;v17\n")?;
        BufReader::new(&stream).read_line(&mut String::new()).map(drop)
    });
    pause().await;
    world.power_off(notary);
    world.restart(notary);
    pause().await;
    stormglass::sim::always!(world.disk(notary, |disk| disk.content("note").is_ok()), "the note is kept");
}

/// One client puts a value and, without waiting for the answer, again later. In between another one reads and replaces it.
async fn retries(stage: Stage) {
    async fn ask(request: &str, waits: bool) -> String {
        let (mut stream, mut answer) = (net::TcpStream::connect("store:7").await.unwrap(), String::new());
        stream.write_all(request.as_bytes()).await.unwrap();
        if waits {
            stream.read_to_string(&mut answer).await.unwrap();
        }
        answer
    }
    stage.world().node("store", || async {
        let (listener, mut value) = (net::TcpListener::bind("0.0.0.0:7").await.unwrap(), [0; 2]);
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = [0; 6];
            stream.read_exact(&mut request).await.unwrap();
            if request.starts_with(b"PUT") {
                value = [request[4], request[5]];
            }
            _ = stream.write_all(&value).await;
        }
    });
    let pause = |seconds| sleep(Duration::from_secs(seconds));
    let history = stage.history(Kv::default());
    let own = history.clone();
    stage.client("slow", async move {
        pause(1).await;
        let put = async {
            ask("PUT v1", false).await;
            pause(2).await;
            ask("PUT v1", true).await;
        };
        own.put("x", "v1", put).await;
    });
    stage.client("quick", async move {
        pause(2).await;
        history.get("x", async { Some(ask("GET it", true).await) }).await;
        history.put("x", "v2", async { drop(ask("PUT v2", true).await) }).await;
        pause(2).await;
        history.get("x", async { Some(ask("GET it", true).await) }).await;
    });
    stage.clients_finish(Duration::from_secs(9)).await;
}

fn retry() {
    alone("shrink told/retries:1 -o a.json --budget 20")
        .code(1)
        .stdout("the client will send it again")
        .stdout("a retry, although the attempt at 1");
}

fn cause() {
    let folder = tempfile::tempdir().unwrap();
    let fails = |seed: &u64| call(folder.path(), &format!("run told/forgets --seed {seed}")).code == Some(1);
    let seed = (0..20).find(fails).expect("most power losses take the file");
    for line in [
        &format!("shrink told/forgets:{seed} -o a.json"),
        "replay a.json --html a.html",
        "explain a.json --moments 2 --futures 2",
    ] {
        let told = call(folder.path(), line)
            .code(1)
            .stdout(r#" client] sends "KEEP \u{1b}]0;v17" to notary → "OK""#)
            .stdout(" notary] WARN keeps a note")
            .stdout(" notary] power loss: /note is gone: its directory was never synced");
        assert!(!told.out.contains("tcp") && !told.out.contains('\x1b'), "{}", told.out);
        let starts = told.err.matches("notary] has None").count();
        assert_eq!(starts, if line.starts_with("replay") { 2 } else { 0 }, "{line}: {}", told.err);
    }
}

fn logs() {
    let plain = alone("run told/forgets --seed 1").stderr(r" notary] has None\u{1b}[2J");
    let all = alone("run told/forgets --seed 1 --logs")
        .stderr(r" notary] has None\u{1b}[2J")
        .stderr(" s notary] WARN keeps a note");
    assert_eq!(plain.out, all.out);
    assert!(!plain.err.contains('\x1b') && !all.err.contains('\x1b'));
}

fn blocked() {
    alone("run told/blocks --seed 1")
        .stdout("HANG")
        .stdout("is blocked: it waits on a channel, in cli::causes::stories");
}

fn wrong_port() {
    alone("run told/misdials --seed 1")
        .stdout("the test is refused at server:81")
        .stdout("server listens only on port 80");
}
