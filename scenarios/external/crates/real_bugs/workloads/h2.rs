//! Uploads share a connection whose server allows fewer streams. Each sends as far as its window allows.

use std::error::Error;
use std::future::poll_fn;

use real_bugs::tokio::io::DuplexStream;
use real_bugs::*;

type Result<T = ()> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

async fn serve(socket: DuplexStream) -> Result {
    let mut builder = h2::server::Builder::new();
    let mut connection =
        builder.max_concurrent_streams(1 + below(4) as u32).handshake::<_, &[u8]>(socket).await?;
    while let Some((request, mut responder)) = connection.accept().await.transpose()? {
        tokio::spawn(async move {
            let mut body = request.into_body();
            while let Some(data) = body.data().await.transpose()? {
                body.flow_control().release_capacity(data.len())?;
            }
            responder.send_response(http::Response::new(()), true).map(drop)
        });
    }
    Ok(())
}

async fn upload(client: h2::client::SendRequest<bytes::Bytes>, mut left: usize) -> Result {
    let (response, mut body) =
        client.ready().await?.send_request(http::Request::put("http://a/").body(())?, false)?;
    while left > 0 {
        body.reserve_capacity(left);
        while body.capacity() == 0 {
            poll_fn(|cx| body.poll_capacity(cx)).await.ok_or("the stream is closed")??;
        }
        let size = body.capacity().min(left);
        left -= size;
        body.send_data(vec![0; size].into(), left == 0)?;
    }
    Ok(response.await.map(drop)?)
}

async fn run() -> Result {
    let (near, far) = tokio::io::duplex(1 << 16);
    tokio::spawn(serve(far));
    let (client, connection) = h2::client::handshake(near).await?;
    tokio::spawn(connection);
    // After this one the client knows the server's limit.
    upload(client.clone(), 1).await?;
    let uploads: Vec<_> =
        (0..2 + below(8)).map(|_| tokio::spawn(upload(client.clone(), 1 + below(60_000)))).collect();
    futures::future::try_join_all(uploads).await?.into_iter().collect()
}

fn main() -> std::process::ExitCode {
    threads("Each upload ends", || {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(3).build();
        runtime.expect("a runtime").block_on(run()).expect("no error");
    })
}
