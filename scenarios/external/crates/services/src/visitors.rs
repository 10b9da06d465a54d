//! A counter of visitors: a program with `#[tokio::main]`. It counts in memory, saves the count now and then, and once
//! more when it is asked to end.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::signal::unix::{SignalKind, signal};

use crate::Mistake;

/// Writes the count to a new file and gives it the old one's name, so that there is always a complete one.
async fn save(count: u64) -> io::Result<()> {
    tokio::fs::write("count.new", count.to_string()).await?;
    tokio::fs::File::open("count.new").await?.sync_all().await?;
    tokio::fs::rename("count.new", "count").await?;
    tokio::fs::File::open(".").await?.sync_all().await
}

#[tokio::main]
pub async fn main() -> io::Result<()> {
    serve(Mistake::None).await
}

/// The same program with the mistake that it does not save the count at its end.
#[tokio::main]
pub async fn forgetful_main() -> io::Result<()> {
    serve(Mistake::NoLastSave).await
}

async fn serve(mistake: Mistake) -> io::Result<()> {
    // Fails if the program sets it up twice, as in any other program.
    tracing_subscriber::fmt().with_writer(io::sink).init();
    let mut count = match tokio::fs::read_to_string("count").await {
        Ok(text) => text.parse().map_err(io::Error::other)?,
        Err(_) => 0,
    };
    let listener = TcpListener::bind("0.0.0.0:9000").await?;
    let mut saves = tokio::time::interval(Duration::from_secs(5));
    let mut end = signal(SignalKind::terminate())?;
    loop {
        tokio::select! {
            visitor = listener.accept() => {
                count += 1;
                // The reply may fail: then the visitor does not know its number.
                let _ = visitor?.0.write_all(format!("{count}").as_bytes()).await;
            }
            _ = saves.tick() => save(count).await?,
            _ = end.recv() => {
                if mistake != Mistake::NoLastSave {
                    save(count).await?;
                }
                return Ok(());
            }
        }
    }
}

/// Enters, and returns the number of visitors so far.
pub async fn enter(server: &str) -> io::Result<u64> {
    let mut number = String::new();
    TcpStream::connect(server).await?.read_to_string(&mut number).await?;
    number.parse().map_err(io::Error::other)
}
