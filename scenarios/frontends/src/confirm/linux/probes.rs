//! Mirrors each real TCP listener of a node with a simulated listener. The story's probes and
//! checks use the simulated listeners to reach a server and to see whether it is listening.

use std::fs::File;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use rustix::io::Errno;
use rustix::net::{self, AddressFamily, SendFlags, SocketFlags, SocketType};
use stormglass_sim::net::{TcpListener, TcpStream};
use stormglass_sim::time::{sleep, timeout};
use stormglass_sim::{guard, task};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::sandbox::in_network;

const POLL: Duration = Duration::from_millis(5);

/// Accepts simulated connections on the port of `address`, and relays each to the real server at
/// `address` in the network namespace `network`.
pub(super) async fn listen(address: SocketAddr, network: Rc<File>) -> io::Result<()> {
    let listener = TcpListener::bind(SocketAddr::from((Ipv4Addr::UNSPECIFIED, address.port()))).await?;
    loop {
        drop(task::spawn(relay(listener.accept().await?.0, address, network.clone())));
    }
}

/// Copies bytes in both directions between the simulated connection `probe` and the real server at
/// `address`, until either side closes.
async fn relay(mut probe: TcpStream, address: SocketAddr, network: Rc<File>) -> io::Result<()> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let open = || Ok(net::socket_with(AddressFamily::INET, SocketType::STREAM, flags, None)?);
    let server = guard::suspend(|| in_network(&network, open))?;
    // Ignore the result: the socket is non-blocking, and the next read or write reports a failure.
    _ = guard::suspend(|| net::connect(&server, &address));
    let mut buffer = [0; 4096];
    loop {
        if let Ok(count) = timeout(POLL, probe.read(&mut buffer)).await {
            let mut request = &buffer[..count?];
            if request.is_empty() {
                return Ok(());
            }
            while !request.is_empty() {
                match guard::suspend(|| net::send(&server, request, SendFlags::NOSIGNAL)) {
                    Err(Errno::AGAIN) => sleep(POLL).await,
                    sent => request = &request[sent?..],
                }
            }
        }
        match guard::suspend(|| rustix::io::read(&server, &mut buffer)) {
            Err(Errno::AGAIN) => {}
            Ok(0) => return Ok(()),
            count => probe.write_all(&buffer[..count?]).await?,
        }
    }
}
