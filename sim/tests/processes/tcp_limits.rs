//! Tests how socket buffers grow, and how TCP copes with a slow link, a crash, and a node that is powered off.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::time::{Duration, Instant};

use stormglass_sim::net::{Latency, LinkConfig};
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

/// Checks how many round trips it takes to fetch answers of one size, after the delay has risen from a few ms.
fn fetch_on_slow_link(delay: Duration, answers: u32, size: usize, expected: Range<f64>) {
    run(1, |world| async move {
        world.process("server", move || {
            let (mut stream, _) = TcpListener::bind("0.0.0.0:7")?.accept()?;
            stream.set_nodelay(true)?;
            while stream.read(&mut [0])? > 0 {
                stream.write_all(&vec![0; size])?;
            }
            io::Result::Ok(())
        });
        time::sleep(SECOND).await;
        let client = world.process("client", move || {
            let mut stream = TcpStream::connect("server:7")?;
            std::thread::sleep(2 * SECOND);
            for _ in 0..answers {
                stream.write_all(b"?")?;
                stream.read_exact(&mut vec![0; size])?;
            }
            io::Result::Ok(())
        });
        time::sleep(SECOND).await;
        world.links(LinkConfig::with_latency(Latency::Constant(delay)));
        let start = world.now() + SECOND;
        assert!(world.wait(client).await.is_success(), "{:?}", world.errors());
        let round_trips = (world.now() - start).div_duration_f64(2 * delay);
        assert!(expected.contains(&round_trips), "{round_trips} round trips of {delay:?} each way");
    })
    .unwrap();
}

#[test]
fn a_link_that_becomes_slow_costs_no_more_than_slow_start() {
    for delay in [100, 200, 400, 800].map(Duration::from_millis) {
        fetch_on_slow_link(delay, 1, 1_000_000, 6.0..10.0);
        fetch_on_slow_link(delay, 20, 50_000, 20.0..24.0);
    }
}

#[test]
fn a_crash_closes_a_socket_unless_it_lingers_for_no_time() {
    for (is_lingering, expected) in [(0, Ok(0)), (1, Err(ErrorKind::ConnectionReset))] {
        run(1, |world| async move {
            let server = world.process("server", move || {
                let (stream, _) = TcpListener::bind("0.0.0.0:7")?.accept()?;
                let linger = libc::linger { l_onoff: is_lingering, l_linger: 0 };
                let value = (&raw const linger).cast();
                // SAFETY: the value is a live `linger` of eight bytes.
                unsafe { libc::setsockopt(stream.as_raw_fd(), libc::SOL_SOCKET, libc::SO_LINGER, value, 8) };
                (&stream).read_exact(&mut [0])
            });
            time::sleep(SECOND).await;
            let client = world.process("client", move || {
                let read = TcpStream::connect("server:7")?.read(&mut [0]);
                assert_eq!(read.map_err(|error| error.kind()), expected);
                io::Result::Ok(())
            });
            time::sleep(SECOND).await;
            world.crash(server);
            assert!(world.wait(client).await.is_success(), "{:?}", world.errors());
        })
        .unwrap();
    }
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
