//! Sockets of processes.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use stormglass_sim::net::LinkConfig;
use stormglass_sim::{Ratio, time};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::run;

/// Echoes, with a task for each connection.
async fn echo() -> io::Result<()> {
    let listener = TcpListener::bind("0.0.0.0:7").await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        tokio::spawn(async move {
            let (mut read, mut write) = stream.split();
            tokio::io::copy(&mut read, &mut write).await
        });
    }
}

async fn send_and_receive(size: usize) -> io::Result<usize> {
    let (mut read, mut write) = TcpStream::connect("server:7").await?.into_split();
    let writing = tokio::spawn(async move {
        write.write_all(&vec![7; size]).await?;
        write.shutdown().await
    });
    let mut back = Vec::new();
    read.read_to_end(&mut back).await?;
    writing.await??;
    Ok(back.iter().filter(|&&byte| byte == 7).count())
}

#[test]
fn bytes_go_there_and_back_over_a_lossy_link() {
    for seed in 0..5 {
        let once = || {
            run(seed, |world| async move {
                world.links(LinkConfig::default().loss(Ratio::percent(1)));
                world.process("server", echo);
                let done = Arc::new(Mutex::new(None));
                let result = done.clone();
                world.process("client", move || {
                    let result = result.clone();
                    async move {
                        let count = send_and_receive(100_000).await;
                        *result.lock().unwrap() = Some(count.map_err(|error| error.to_string()));
                    }
                });
                time::sleep(Duration::from_secs(60)).await;
                assert_eq!(done.lock().unwrap().take(), Some(Ok(100_000)));
            })
        };
        let first = once();
        assert!(first.is_ok(), "seed {seed}: {first:?}");
        assert_eq!(first, once(), "seed {seed}");
    }
}

#[test]
fn a_name_that_no_node_has_is_an_error_that_names_the_nodes() {
    let result = run(1, |world| async move {
        world.process("server", echo);
        world.process("client", || async { TcpStream::connect("sever:7").await.map(drop) });
        time::sleep(Duration::from_secs(1)).await;
        let errors = world.errors().join("\n");
        assert!(
            errors.contains("no node has the name 'sever'; the nodes are world, server, client"),
            "{errors}"
        );
    });
    assert!(result.is_ok(), "{result:?}");
}

/// Uses the blocking sockets of std, with datagrams and timeouts.
#[test]
fn sockets_of_std_block_until_their_limit() {
    let result = run(1, |world| async move {
        world.process("server", || {
            let socket = std::net::UdpSocket::bind("0.0.0.0:9")?;
            let mut buffer = [0; 16];
            let (length, from) = socket.recv_from(&mut buffer)?;
            socket.send_to(&buffer[..length], from)?;
            socket.set_read_timeout(Some(Duration::from_secs(1)))?;
            let late = socket.recv_from(&mut buffer).unwrap_err();
            assert_eq!(late.kind(), io::ErrorKind::WouldBlock);
            io::Result::Ok(())
        });
        let client = world.process("client", || {
            let socket = std::net::UdpSocket::bind("0.0.0.0:0")?;
            socket.connect("server:9")?;
            socket.send(b"ping")?;
            let mut buffer = [0; 16];
            assert_eq!(socket.recv(&mut buffer)?, 4);
            let refused = std::net::TcpStream::connect("server:9").unwrap_err();
            assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
            io::Result::Ok(())
        });
        time::sleep(Duration::from_secs(5)).await;
        assert_eq!(world.errors(), [""; 0]);
        assert!(!world.is_up(client));
    });
    assert!(result.is_ok(), "{result:?}");
}

/// A peer of a process that has ended reads the end of the stream, as on Linux.
#[test]
fn the_host_closes_the_connections_of_a_crashed_process() {
    let result = run(1, |world| async move {
        let server = world.process("server", echo);
        let client = world.process("client", || async {
            let mut stream = TcpStream::connect("server:7").await?;
            assert_eq!(stream.read(&mut [0; 8]).await?, 0);
            io::Result::Ok(())
        });
        time::sleep(Duration::from_secs(1)).await;
        world.crash(server);
        time::sleep(Duration::from_secs(1)).await;
        assert_eq!(world.errors(), [""; 0]);
        assert!(!world.is_up(client));
    });
    assert!(result.is_ok(), "{result:?}");
}

/// The same for a server whose thread waits in a call when its process ends.
#[test]
fn a_blocking_server_that_is_asked_to_end_closes_its_connections() {
    let result = run(1, |world| async move {
        let server = world.process("server", || {
            let listener = std::net::TcpListener::bind("0.0.0.0:7")?;
            let (mut stream, _) = listener.accept()?;
            std::io::Read::read(&mut stream, &mut [0; 8]).map(drop)
        });
        let client = world.process("client", || async {
            let mut stream = TcpStream::connect("server:7").await?;
            assert_eq!(stream.read(&mut [0; 8]).await?, 0);
            io::Result::Ok(())
        });
        time::sleep(Duration::from_secs(1)).await;
        world.terminate(server);
        time::sleep(Duration::from_secs(1)).await;
        assert_eq!(world.errors(), ["server ended with an error at 1s and was not started again: signal 15"]);
        assert!(!world.is_up(client));
    });
    assert!(result.is_ok(), "{result:?}");
}
