//! Keepalive and linger between two nodes. Their times are those of tcp(7) and socket(7), and too long for the machine.

use std::net::{TcpListener, TcpStream};
use std::time::{Duration, Instant};

use libc::*;
use stormglass_sim::{NodeId, World, time};

use super::socket::Socket;
use crate::calls::Fd;
use crate::entrance::in_world;
use crate::probe::Transcript;

const SECOND: Duration = Duration::from_secs(1);

/// Connects a client to a server that reads nothing for a minute. After one second, a fault hits the server.
fn said(fault: fn(World, NodeId), client: fn(&Transcript, Socket)) -> Vec<String> {
    in_world(1, |world, lines| async move {
        let server = world.process("server", || {
            let (mut stream, _) = TcpListener::bind("0.0.0.0:1")?.accept()?;
            std::thread::sleep(60 * SECOND);
            std::io::copy(&mut stream, &mut std::io::sink()).map(drop)
        });
        time::sleep(SECOND).await;
        world.process("client", move || {
            TcpStream::connect("server:1")
                .map(|stream| client(&lines.transcript(), Socket(Fd(stream.into()))))
        });
        time::sleep(SECOND).await;
        fault(world, server);
        time::sleep(10_000 * SECOND).await;
    })
}

fn reboot(world: World, node: NodeId) {
    world.power_off(node);
    world.restart(node);
}

fn read(t: &Transcript, socket: Socket) {
    let start = Instant::now();
    socket.set_timeout(SO_RCVTIMEO, 9_000_000);
    t.say("error and seconds", (socket.read(1).map_err(|errno| errno.0), start.elapsed().as_secs()));
}

fn ends(errno: c_int, seconds: u64) -> [String; 1] {
    [format!("error and seconds: (Err({errno}), {seconds})")]
}

fn watchful(socket: Socket) -> Socket {
    let times = [(TCP_KEEPIDLE, 10), (TCP_KEEPINTVL, 2), (TCP_KEEPCNT, 3)];
    times.iter().fold(socket.with(SOL_SOCKET, SO_KEEPALIVE, 1), |it, &(name, value)| {
        it.with(IPPROTO_TCP, name, value)
    })
}

#[test]
fn keepalive_finds_a_peer_that_is_gone() {
    assert_eq!(said(World::power_off, |t, it| read(t, watchful(it))), ends(ETIMEDOUT, 10 + 3 * 2));
    assert_eq!(said(reboot, |t, it| read(t, watchful(it))), ends(ECONNRESET, 10));
    let by_default = said(World::power_off, |t, it| read(t, it.with(SOL_SOCKET, SO_KEEPALIVE, 1)));
    assert_eq!(by_default, ends(ETIMEDOUT, 7200 + 9 * 75));
    let limited =
        said(World::power_off, |t, it| read(t, watchful(it).with(IPPROTO_TCP, TCP_USER_TIMEOUT, 30_000)));
    assert_eq!(limited, ends(ETIMEDOUT, 30));
}

#[test]
fn silence_alone_ends_no_connection() {
    assert_eq!(said(World::pause, |t, it| read(t, watchful(it))), ends(EAGAIN, 9000));
    assert_eq!(said(World::power_off, read), ends(EAGAIN, 9000));
    let turned_off = said(World::power_off, |t, it| read(t, watchful(it).with(SOL_SOCKET, SO_KEEPALIVE, 0)));
    assert_eq!(turned_off, ends(EAGAIN, 9000));
}

/// Fills the buffers and closes the socket.
fn close_full(t: &Transcript, socket: Socket, linger: [c_int; 2]) {
    let start = Instant::now();
    socket.set(SOL_SOCKET, SO_LINGER, linger).unwrap();
    socket.set_timeout(SO_SNDTIMEO, 100);
    while socket.send([0; 50_000], 0).is_ok() {}
    drop(socket);
    t.say("seconds", start.elapsed().as_secs());
}

#[test]
fn close_lingers_until_all_is_acknowledged_or_the_time_is_up() {
    assert_eq!(said(|_, _| (), |t, it| close_full(t, it, [0, 5])), ["seconds: 0"]);
    assert_eq!(said(|_, _| (), |t, it| close_full(t, it, [1, 0])), ["seconds: 0"]);
    assert_eq!(said(|_, _| (), |t, it| close_full(t, it, [1, 5])), ["seconds: 5"]);
    assert_eq!(said(|_, _| (), |t, it| close_full(t, it, [1, 500])), ["seconds: 60"]);
}

probe!(lingering_ends_with_data_left_which_still_arrives, |t| {
    let [client, server] = Socket::tcp_pair();
    let client = client.with(SOL_SOCKET, SO_SNDBUF, 50_000);
    client.set(SOL_SOCKET, SO_LINGER, [1, 1]).unwrap();
    client.set_timeout(SO_SNDTIMEO, 50);
    let sent: usize = std::iter::from_fn(|| client.send([0; 50_000], 0).ok()).sum();
    let start = Instant::now();
    drop(client);
    t.say("it has waited", start.elapsed() > SECOND / 2);
    t.say("all arrives", server.receive(sent + 1, MSG_WAITALL).map(|it| it.len() == sent));
});
