//! A replicated key/value store. The library omnipaxos orders its requests.

mod replica;
mod storage;

use std::io;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use self::replica::{Pending, Replica};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Request {
    Get { key: String },
    Put { key: String, value: String },
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Reply {
    Done(Option<String>),
    NotLeader,
}

/// Runs server `id` of the servers n1, n2 and n3.
pub async fn serve(id: u64) -> io::Result<()> {
    Replica::open(id)?.run(handle).await
}

fn handle(replica: &mut Replica, Pending { request, reply }: Pending) {
    match request {
        _ if !replica.is_leader() => _ = reply.send(Reply::NotLeader),
        request => replica.propose(request, reply),
    }
}

/// Sends one request to one server.
pub async fn call(server: u64, request: &Request) -> io::Result<Reply> {
    let mut stream = TcpStream::connect(format!("n{server}:8000")).await?;
    stream.write_all(&serde_json::to_vec(request)?).await?;
    stream.shutdown().await?;
    let mut reply = Vec::new();
    stream.read_to_end(&mut reply).await?;
    Ok(serde_json::from_slice(&reply)?)
}
