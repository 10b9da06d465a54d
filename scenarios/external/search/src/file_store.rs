//! A small durable store, which the ledger of costs tests as an embedded library and as a linked process.
#![expect(clippy::disallowed_methods, reason = "a linked process uses std and tokio")]

use std::fs::{self, File};
use std::io::{self, Write};

use stormglass_harness::cluster::{KvOp, OpError, Workload};
use stormglass_harness::{Stage, Story};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;

pub(crate) fn stories() -> [Story; 2] {
    [Story::new("files/embedded", super::CLAIM, embedded), Story::new("files/linked", super::CLAIM, linked)]
}

/// Keeps each key in a file of its own.
struct FileStore {
    folder: File,
    /// Whether a write may be visible, but not yet durable, as after a crash or a failed sync.
    needs_sync: bool,
}

impl FileStore {
    fn open() -> io::Result<FileStore> {
        Ok(FileStore { folder: File::open(".")?, needs_sync: true })
    }

    fn sync(&mut self) -> io::Result<()> {
        if self.needs_sync {
            self.folder.sync_all()?;
            self.needs_sync = false;
        }
        Ok(())
    }

    fn apply(&mut self, op: KvOp) -> io::Result<Option<String>> {
        self.sync()?;
        match op {
            KvOp::Get { key } if fs::exists(&key)? => fs::read_to_string(key).map(Some),
            KvOp::Get { .. } => Ok(None),
            KvOp::Put { key, value } => {
                let mut file = File::create("next")?;
                file.write_all(value.as_bytes())?;
                file.sync_all()?;
                fs::rename("next", key)?;
                self.needs_sync = true;
                self.sync().map(|()| None)
            }
        }
    }
}

async fn embedded(stage: Stage) {
    let cluster = stage.cluster().embedded("n", 1, async |_| Ok(Mutex::new(FileStore::open()?)));
    cluster.run(Workload::kv(), async |store: &Mutex<FileStore>, op| Ok(store.lock().await.apply(op)?)).await;
}

async fn linked(stage: Stage) {
    stage.cluster().processes("n", 1, serve).run(Workload::kv(), call).await;
}

/// Answers one line on each connection: `KEY` reads, and `KEY=VALUE` writes.
async fn serve(_: u64) -> io::Result<()> {
    let store = std::sync::Arc::new(Mutex::new(FileStore::open()?));
    let listener = TcpListener::bind("0.0.0.0:7000").await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        let store = store.clone();
        tokio::spawn(async move {
            let line = read_line(&mut stream).await?;
            let op = match line.split_once('=') {
                Some((key, value)) => KvOp::Put { key: key.into(), value: value.into() },
                None => KvOp::Get { key: line },
            };
            let value = store.lock().await.apply(op)?.unwrap_or_default();
            stream.write_all(format!("{value}\n").as_bytes()).await
        });
    }
}

async fn call(server: u64, op: KvOp) -> Result<Option<String>, OpError> {
    let request = match op {
        KvOp::Get { key } => format!("{key}\n"),
        KvOp::Put { key, value } => format!("{key}={value}\n"),
    };
    let mut stream = TcpStream::connect(format!("n{server}:7000")).await.or(Err(OpError::Refused))?;
    stream.write_all(request.as_bytes()).await?;
    Ok(Some(read_line(&mut stream).await?).filter(|value| !value.is_empty()))
}

async fn read_line(stream: &mut TcpStream) -> io::Result<String> {
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line).await?;
    if line.pop() == Some('\n') { Ok(line) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
}
