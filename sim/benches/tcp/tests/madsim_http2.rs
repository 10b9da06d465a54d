//! The HTTP/2 servers on madsim, which needs `--cfg madsim`.

mod http2;

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use http2::{client, serve};
use madsim::task::spawn;
use madsim::time::{sleep, timeout};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

#[madsim::test]
async fn passes() {
    let (handle, net) = (madsim::runtime::Handle::current(), madsim::net::NetSim::current());
    let servers = [1, 2, 3].map(|id| {
        let ip = [10, 0, 0, id as u8].into();
        net.add_dns_record(&format!("n{id}"), ip);
        handle.create_node().ip(ip).init(move || serve(id)).build().id()
    });
    let clients =
        [1, 2, 3].map(|key| handle.create_node().ip([10, 0, 1, key as u8].into()).build().spawn(client(key)));
    sleep(Duration::from_secs(3)).await;
    net.clog_link(servers[0], servers[2]);
    net.clog_link(servers[2], servers[0]);
    sleep(Duration::from_secs(2)).await;
    net.unclog_link(servers[0], servers[2]);
    net.unclog_link(servers[2], servers[0]);
    for client in clients {
        client.await.unwrap();
    }
}

struct TcpListener(madsim::net::TcpListener);

impl TcpListener {
    async fn bind(address: &str) -> io::Result<TcpListener> {
        madsim::net::TcpListener::bind(address).await.map(TcpListener)
    }

    async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        let (inner, peer) = self.0.accept().await?;
        Ok((TcpStream { inner, has_written: false }, peer))
    }
}

/// A stream that skips empty flushes. madsim would send a message for each, and h2 flushes at every poll.
struct TcpStream {
    inner: madsim::net::TcpStream,
    has_written: bool,
}

impl TcpStream {
    async fn connect(address: String) -> io::Result<TcpStream> {
        Ok(TcpStream { inner: madsim::net::TcpStream::connect(address).await?, has_written: false })
    }

    fn set_nodelay(&self, is_on: bool) -> io::Result<()> {
        self.inner.set_nodelay(is_on)
    }
}

impl AsyncRead for TcpStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        to: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_read(cx, to)
    }
}

impl AsyncWrite for TcpStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.has_written = true;
        Pin::new(&mut self.inner).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if !std::mem::take(&mut self.has_written) {
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}
