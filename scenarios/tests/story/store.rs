//! A small key/value store for the sabotage tests. It is correct unless a sabotage is selected.
//!
//! A request is a line with a key, followed by a value if it is a write. The primary keeps all
//! writes in a file, and the replica forwards its requests to the primary.
#![expect(clippy::disallowed_methods, reason = "code that does not know the simulator")]

use std::fs::{self, File};
use std::future::pending;
use std::io;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);

/// The state of a server, without its disk and network.
pub(crate) struct Store {
    sabotage: &'static str,
    is_primary: bool,
    pub(crate) has_restarted: bool,
    writes: Vec<String>,
}

/// What a server does with a request.
pub(crate) enum Response {
    Ignore,
    /// Replies with `=VALUE` or `refused`.
    Reply(String),
    /// Saves the state, and then acknowledges the write.
    Save,
    Forward,
}

pub(crate) async fn serve(sabotage: &'static str, is_primary: bool) -> io::Result<()> {
    let mut store = Store::open(sabotage, is_primary, fs::read("state"))?;
    save(&store)?;
    match sabotage {
        "never-starts" => return Err(io::Error::other("no settings")),
        "exits-at-once" => return Ok(()),
        "exits-after-restart" if store.has_restarted => return Ok(()),
        "crash-loops" if store.has_restarted => std::process::exit(1),
        "hangs-after-restart" if store.has_restarted => pending().await,
        "aborts-once" if !store.has_restarted => std::process::abort(),
        "exits-quietly" => exit_later(0),
        "crash-loops-slowly" => exit_later(101),
        "panics-in-a-task" => drop(tokio::spawn(async { panic!("the cleaner has failed") })),
        _ => {}
    }
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::spawn(async move {
        terminate.recv().await;
        assert!(sabotage != "panics-at-shutdown");
        std::process::exit(0)
    });
    let host = if sabotage == "unreachable" { "127.0.0.1" } else { "0.0.0.0" };
    let listener = TcpListener::bind((host, 7000)).await?;
    loop {
        let Ok((mut stream, _)) = listener.accept().await else { continue };
        let Ok(request) = read_line(&mut stream).await else { continue };
        let answer = match store.respond(&request) {
            Response::Ignore => None,
            Response::Reply(answer) => Some(answer),
            Response::Save => Some(save(&store).map(|()| "=".to_owned())?),
            Response::Forward => exchange("primary", &request).await.ok(),
        };
        if let Some(answer) = answer {
            _ = stream.write_all(format!("{answer}\n").as_bytes()).await;
        }
    }
}

fn save(store: &Store) -> io::Result<()> {
    fs::write("state.new", store.text())?;
    File::open("state.new")?.sync_all()?;
    fs::rename("state.new", "state")?;
    File::open(".")?.sync_all()
}

fn exit_later(code: i32) {
    tokio::spawn(async move {
        sleep(SECOND).await;
        std::process::exit(code)
    });
}

impl Store {
    pub(crate) fn open(
        sabotage: &'static str,
        is_primary: bool,
        saved: io::Result<Vec<u8>>,
    ) -> io::Result<Store> {
        let saved = match saved {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            bytes => Some(String::from_utf8_lossy(&bytes?).into_owned()),
        };
        let mut writes = Vec::from_iter(saved.iter().flat_map(|text| text.lines()).map(str::to_owned));
        match sabotage {
            "forgets-all" => writes.clear(),
            "forgets-old" => drop(writes.drain(..writes.len() / 2)),
            "forgets-recent" => writes.truncate(writes.len() / 2),
            "corrupts-values" => writes.iter_mut().for_each(|write| write.push('!')),
            _ => {}
        }
        // Add a dummy entry, so that the file always has content that disk faults can damage.
        writes.push("started".to_owned());
        Ok(Store { sabotage, is_primary, has_restarted: saved.is_some(), writes })
    }

    /// Returns the content of its file.
    pub(crate) fn text(&self) -> String {
        self.writes.join("\n")
    }

    pub(crate) fn respond(&mut self, request: &str) -> Response {
        let is_write = request.contains(' ');
        let answer = match self.sabotage {
            "never-answers" => return Response::Ignore,
            "silent-after-restart" if self.has_restarted => return Response::Ignore,
            "refuses-writes" if is_write => "refused".to_owned(),
            "refuses-reads" if !is_write => "refused".to_owned(),
            "read-only-after-restart" if is_write && self.has_restarted => "refused".to_owned(),
            "drops-writes" if is_write && request.ends_with('2') => "=".to_owned(),
            "stale-replica" if !is_write => self.read(request),
            _ if !self.is_primary => return Response::Forward,
            _ if is_write => {
                self.writes.push(request.to_owned());
                return Response::Save;
            }
            _ => self.read(request),
        };
        Response::Reply(answer)
    }

    fn read(&self, wanted: &str) -> String {
        let mut writes = self.writes.iter().filter_map(|write| write.split_once(' '));
        let latest = writes.rfind(|(key, _)| *key == wanted || self.sabotage == "ignores-keys");
        format!("={}", latest.map_or("", |(_, value)| value))
    }
}

async fn read_line(stream: &mut TcpStream) -> io::Result<String> {
    let mut line = String::new();
    timeout(SECOND / 2, BufReader::new(stream).read_line(&mut line)).await??;
    Ok(line.strip_suffix('\n').ok_or(io::ErrorKind::UnexpectedEof)?.to_owned())
}

pub(crate) async fn exchange(server: &str, request: &str) -> io::Result<String> {
    let mut stream = timeout(SECOND / 2, TcpStream::connect((server, 7000))).await??;
    stream.write_all(format!("{request}\n").as_bytes()).await?;
    read_line(&mut stream).await
}

/// Pauses, and then sends a request to the replica. Returns the value that was read, if any.
pub(crate) async fn call(request: &str) -> io::Result<Option<String>> {
    sleep(SECOND / 2).await;
    let answer = exchange("replica", request).await?;
    let value = answer.strip_prefix('=').ok_or(io::ErrorKind::PermissionDenied)?;
    Ok((!value.is_empty()).then(|| value.to_owned()))
}
