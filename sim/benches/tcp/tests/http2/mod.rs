//! The service of `mirror`, with axum on persistent HTTP/2 connections, which are also the transport of tonic.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::{Body, Bytes};
use http_body_util::BodyExt;
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper::rt::Executor;
use hyper::server::conn::http2::Builder;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;

use super::{TcpListener, TcpStream, sleep, spawn, timeout};

#[derive(serde::Serialize, serde::Deserialize)]
enum Request {
    Get(u64),
    Put(u64, u64),
}

#[derive(Clone)]
struct Spawner;

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for Spawner {
    fn execute(&self, task: F) {
        _ = spawn(Box::pin(task) as Pin<Box<dyn Future<Output = ()> + Send>>);
    }
}

/// The connections of a node, by the number of the server.
type Channels = Arc<Mutex<[Option<SendRequest<Body>>; 4]>>;

async fn channel(channels: &Channels, server: u64) -> Option<SendRequest<Body>> {
    if let Some(open) = channels.lock().unwrap()[server as usize].clone().filter(|it| !it.is_closed()) {
        return Some(open);
    }
    let stream = TcpStream::connect(format!("n{server}:8000")).await.ok()?;
    stream.set_nodelay(true).ok()?;
    let (channel, connection) = handshake(Spawner, TokioIo::new(stream)).await.ok()?;
    Spawner.execute(async { _ = connection.await });
    Some(channels.lock().unwrap()[server as usize].insert(channel).clone())
}

async fn call(channels: &Channels, server: u64, request: &Request, millis: u64) -> Option<u64> {
    let attempt = async {
        let mut channel = channel(channels, server).await?;
        let request =
            hyper::Request::post("http://store/call").body(serde_json::to_vec(request).ok()?.into());
        let body = channel.send_request(request.ok()?).await.ok()?.into_body().collect().await.ok()?;
        serde_json::from_slice::<Option<u64>>(&body.to_bytes()).ok()?
    };
    timeout(Duration::from_millis(millis), attempt).await.ok()?
}

pub async fn serve(id: u64) -> io::Result<()> {
    let listener = TcpListener::bind("0.0.0.0:8000").await?;
    let data = Arc::new(Mutex::new(BTreeMap::<u64, u64>::new()));
    let peers = Channels::default();
    let handle = move |body: Bytes| async move {
        let Ok(request) = serde_json::from_slice(&body) else { return Vec::new() };
        let reply = match request {
            Request::Get(key) => Some(*data.lock().unwrap().entry(key).or_default()),
            Request::Put(key, value) => {
                data.lock().unwrap().entry(key).and_modify(|old| *old = value.max(*old)).or_insert(value);
                let copy = |backup| call(&peers, backup, &request, 200);
                let copied = id != 1 || copy(2).await.and(copy(3).await).is_some();
                copied.then_some(value)
            }
        };
        serde_json::to_vec(&reply).unwrap()
    };
    let router = axum::Router::new().route("/call", axum::routing::post(handle)).with_state(());
    let service = TowerToHyperService::new(router);
    loop {
        let (stream, _) = listener.accept().await?;
        stream.set_nodelay(true)?;
        let connection = Builder::new(Spawner).serve_connection(TokioIo::new(stream), service.clone());
        Spawner.execute(async { _ = connection.await });
    }
}

pub async fn client(key: u64) {
    let channels = Channels::default();
    let mut checked = 0;
    for value in 1..=25 {
        sleep(Duration::from_millis(300)).await;
        if call(&channels, 1, &Request::Put(key, value), 1000).await.is_some()
            && let Some(read) = call(&channels, 2 + value % 2, &Request::Get(key), 1000).await
        {
            assert_eq!(read, value, "a stale read");
            checked += 1;
        }
    }
    assert!(checked >= 10, "only {checked} reads");
}
