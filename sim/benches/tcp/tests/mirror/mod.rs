//! A primary, n1, copies each write to two backups. Each client writes and reads back 25 times.
//! Every call looks a name up and opens a connection.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{TcpListener, TcpStream, sleep, spawn, timeout};

#[derive(serde::Serialize, serde::Deserialize)]
enum Request {
    Get(u64),
    Put(u64, u64),
}

async fn send(stream: &mut TcpStream, bytes: Vec<u8>) -> io::Result<()> {
    stream.write_all(&[&[bytes.len() as u8][..], &bytes].concat()).await?;
    stream.flush().await
}

async fn receive(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; stream.read_u8().await? as usize];
    stream.read_exact(&mut bytes).await?;
    Ok(bytes)
}

async fn call(server: u64, request: &Request, millis: u64) -> Option<u64> {
    let attempt = async {
        let mut stream = TcpStream::connect(format!("n{server}:8000")).await?;
        send(&mut stream, serde_json::to_vec(request)?).await?;
        io::Result::Ok(serde_json::from_slice::<Option<u64>>(&receive(&mut stream).await?)?)
    };
    timeout(Duration::from_millis(millis), attempt).await.ok()?.ok()?
}

pub(crate) async fn serve(id: u64) -> io::Result<()> {
    let listener = TcpListener::bind("0.0.0.0:8000").await?;
    let data = Arc::new(Mutex::new(BTreeMap::<u64, u64>::new()));
    loop {
        let (mut stream, _) = listener.accept().await?;
        let data = data.clone();
        _ = spawn(async move {
            let request = serde_json::from_slice(&receive(&mut stream).await?)?;
            let reply = match request {
                Request::Get(key) => Some(*data.lock().unwrap().entry(key).or_default()),
                Request::Put(key, value) => {
                    data.lock().unwrap().entry(key).and_modify(|old| *old = value.max(*old)).or_insert(value);
                    let copied =
                        id != 1 || call(2, &request, 200).await.and(call(3, &request, 200).await).is_some();
                    copied.then_some(value)
                }
            };
            send(&mut stream, serde_json::to_vec(&reply)?).await
        });
    }
}

pub(crate) async fn client(key: u64) {
    let mut checked = 0;
    for value in 1..=25 {
        sleep(Duration::from_millis(300)).await;
        if call(1, &Request::Put(key, value), 1000).await.is_some()
            && let Some(read) = call(2 + value % 2, &Request::Get(key), 1000).await
        {
            assert_eq!(read, value, "a stale read");
            checked += 1;
        }
    }
    assert!(checked >= 10, "only {checked} reads");
}
