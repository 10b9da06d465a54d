//! Tests of what the commands tell in the program's own terms.

use std::io::{self, BufRead, BufReader, Write};
use std::time::Duration;

use stormglass::sim::time::sleep;
use stormglass::sim::{net, rand};
use stormglass::{Stage, Story};

use crate::Test;
use crate::shell::{alone, call};

pub(crate) const TESTS: &[Test] = &[
    ("a_reduced_failure_is_told_once_with_its_cause", cause),
    ("logs_have_node_and_time_and_stay_text", logs),
    ("a_blocked_world_ends_with_the_place", blocked),
    ("a_wrong_port_is_named", wrong_port),
];

pub(crate) fn stories() -> Vec<Story> {
    vec![
        Story::new("told/forgets", "A note survives a power loss", forgets),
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
