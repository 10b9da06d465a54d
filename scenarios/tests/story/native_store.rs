//! The store of the sabotage tests as a native node.

use std::future::pending;
use std::io;
use std::time::Duration;

use stormglass::sim::net::{TcpListener, TcpStream};
use stormglass::sim::time::{sleep, timeout};
use stormglass::sim::{fs, select, signal, task};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

use super::store::{Response, Store};

const SECOND: Duration = Duration::from_secs(1);

pub(crate) async fn serve(sabotage: &'static str, is_primary: bool) -> io::Result<()> {
    let store = Store::open(sabotage, is_primary, fs::read("state").await)?;
    save(&store).await?;
    match sabotage {
        "never-starts" => return Err(io::Error::other("no settings")),
        "exits-at-once" => return Ok(()),
        "exits-after-restart" if store.has_restarted => return Ok(()),
        "crash-loops" if store.has_restarted => return Err(io::Error::other("no state")),
        "hangs-after-restart" if store.has_restarted => pending().await,
        // `node::abort` is how a native node crashes on purpose, so a panic stands for the accident.
        "aborts-once" if !store.has_restarted => panic!("the first start fails"),
        "panics-in-a-task" => drop(task::spawn(async { panic!("the cleaner has failed") })),
        _ => {}
    }
    select! {
        result = answer_requests(store, sabotage) => result,
        result = exit_later(sabotage) => result,
        result = signal::terminate() => {
            assert!(sabotage != "panics-at-shutdown");
            result
        },
    }
}

async fn exit_later(sabotage: &str) -> io::Result<()> {
    sleep(SECOND).await;
    match sabotage {
        "exits-quietly" => Ok(()),
        "crash-loops-slowly" => Err(io::Error::other("the lease has expired")),
        _ => pending().await,
    }
}

async fn answer_requests(mut store: Store, sabotage: &str) -> io::Result<()> {
    let host = if sabotage == "unreachable" { "127.0.0.1" } else { "0.0.0.0" };
    let listener = TcpListener::bind(format!("{host}:7000")).await?;
    loop {
        let Ok((mut stream, _)) = listener.accept().await else { continue };
        let Ok(request) = read_line(&mut stream).await else { continue };
        tracing::info!("handles {request}");
        let answer = match store.respond(&request) {
            Response::Ignore => None,
            Response::Reply(answer) => Some(answer),
            Response::Save => Some(save(&store).await.map(|()| "=".to_owned())?),
            Response::Forward => exchange("primary", &request).await.ok(),
        };
        if let Some(answer) = answer {
            _ = stream.write_all(format!("{answer}\n").as_bytes()).await;
        }
    }
}

async fn save(store: &Store) -> io::Result<()> {
    fs::write("state.new", store.text()).await?;
    fs::File::open("state.new").await?.sync_all().await?;
    fs::rename("state.new", "state").await?;
    fs::File::open(".").await?.sync_all().await
}

async fn read_line(stream: &mut TcpStream) -> io::Result<String> {
    let mut line = String::new();
    timeout(SECOND / 2, BufReader::new(stream).read_line(&mut line)).await??;
    Ok(line.strip_suffix('\n').ok_or(io::ErrorKind::UnexpectedEof)?.to_owned())
}

pub(crate) async fn exchange(server: &str, request: &str) -> io::Result<String> {
    let mut stream = timeout(SECOND / 2, TcpStream::connect(format!("{server}:7000"))).await??;
    stream.write_all(format!("{request}\n").as_bytes()).await?;
    read_line(&mut stream).await
}
