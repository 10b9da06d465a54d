//! Tests how socket buffers grow, and what happens when connecting to a node that is powered off.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::AsRawFd;
use std::time::{Duration, Instant};

use stormglass_sim::time;

use crate::run;

const SECOND: Duration = Duration::from_secs(1);

/// Runs a client of an echo server. The server loses its power 10 s after the client has started.
fn with_echo_server(client: fn() -> io::Result<()>) {
    run(1, |world| async move {
        let server = world.process("server", || {
            let (stream, _) = TcpListener::bind("0.0.0.0:7")?.accept()?;
            let mut buffer = vec![0; 1 << 16];
            while let count @ 1.. = (&stream).read(&mut buffer)? {
                (&stream).write_all(&buffer[..count])?;
            }
            io::Result::Ok(())
        });
        time::sleep(SECOND).await;
        let client = world.process("client", client);
        time::sleep(10 * SECOND).await;
        world.power_off(server);
        assert!(world.wait(client).await.is_success(), "{:?}", world.errors());
    })
    .unwrap();
}

/// Writes without reading until the socket buffers are full. Returns the number of bytes written.
fn fill(mut stream: &TcpStream) -> io::Result<usize> {
    stream.set_write_timeout(Some(SECOND))?;
    let data = vec![0; 1 << 16];
    Ok(std::iter::from_fn(|| stream.write(&data).ok()).sum())
}

#[test]
fn buffers_grow_for_a_long_pipeline() {
    with_echo_server(|| {
        let bytes = fill(&TcpStream::connect("server:7")?)?;
        assert!((2 << 20..20 << 20).contains(&bytes), "{bytes}");
        Ok(())
    });
}

#[test]
fn a_buffer_with_a_given_size_does_not_grow() {
    with_echo_server(|| {
        let stream = TcpStream::connect("server:7")?;
        let size: libc::c_int = 8192;
        // SAFETY: the value is a live integer of four bytes.
        unsafe {
            libc::setsockopt(
                stream.as_raw_fd(),
                libc::SOL_SOCKET,
                libc::SO_SNDBUF,
                (&raw const size).cast(),
                4,
            )
        };
        let bytes = fill(&stream)?;
        assert!(bytes < 1 << 20, "{bytes}");
        Ok(())
    });
}

fn seconds_until_unreachable() -> u64 {
    std::thread::sleep(11 * SECOND);
    let start = Instant::now();
    assert_eq!(TcpStream::connect("server:7").unwrap_err().kind(), ErrorKind::HostUnreachable);
    start.elapsed().as_secs()
}

#[test]
fn a_host_that_is_off_is_unreachable_once_its_address_is_not_cached() {
    with_echo_server(|| {
        assert_eq!(seconds_until_unreachable(), 3);
        Ok(())
    });
    with_echo_server(|| {
        TcpStream::connect("server:7")?;
        assert!(seconds_until_unreachable() > 30);
        assert_eq!(seconds_until_unreachable(), 3);
        Ok(())
    });
}
