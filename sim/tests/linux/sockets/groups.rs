//! Multicast, broadcast and the second addresses of nodes. Linux is asked only on loopback, so that nothing leaves the host.

use std::net::{Ipv4Addr, TcpListener, TcpStream, UdpSocket};
use std::time::Duration;

use libc::*;
use stormglass_sim::time::sleep;

use super::socket::{Address, Socket, free_port};
use crate::entrance;

const LOOPBACK: [u8; 4] = [127, 0, 0, 1];
const GROUP: [u8; 4] = [239, 83, 71, 1];

fn shared(ip: &str, port: u16) -> Socket {
    Socket::udp().with(SOL_SOCKET, SO_REUSEADDR, 1).bound(&Address::inet(ip, port))
}

fn got(socket: &Socket) -> Option<String> {
    socket.gets_input().then(|| format!("{:?}", socket.message(9, 64, 0)))
}

probe!(joining_and_leaving_groups, |t| {
    let socket = Socket::udp();
    let change = |name, group, interface| socket.set(IPPROTO_IP, name, [group, interface]);
    t.say("leave first", change(IP_DROP_MEMBERSHIP, GROUP, LOOPBACK));
    t.say("join twice", [(); 2].map(|()| change(IP_ADD_MEMBERSHIP, GROUP, LOOPBACK)));
    t.say("leave twice", [(); 2].map(|()| change(IP_DROP_MEMBERSHIP, GROUP, LOOPBACK)));
    t.say("no group", change(IP_ADD_MEMBERSHIP, LOOPBACK, LOOPBACK));
    t.say("short", socket.set(IPPROTO_IP, IP_ADD_MEMBERSHIP, GROUP));
    t.say(
        "by index",
        [1, 9999].map(|it: i32| socket.set(IPPROTO_IP, IP_ADD_MEMBERSHIP, [GROUP, [0; 4], it.to_ne_bytes()])),
    );
    t.say("TCP", Socket::tcp().set(IPPROTO_IP, IP_ADD_MEMBERSHIP, [GROUP, LOOPBACK]));
    t.say("interface", [socket.set(IPPROTO_IP, IP_MULTICAST_IF, LOOPBACK)]);
    t.say("interface", socket.get(IPPROTO_IP, IP_MULTICAST_IF));
});

probe!(each_member_of_a_group_gets_a_copy, |t| {
    let port = free_port();
    let sockets = ["0.0.0.0", "239.83.71.1", "0.0.0.0", "127.0.0.1"].map(|ip| shared(ip, port));
    let sender = Socket::udp();
    sender.set(IPPROTO_IP, IP_MULTICAST_IF, LOOPBACK).unwrap();
    let send = |what| {
        t.say(what, sender.send_to("x", &Address::inet("239.83.71.1", port)));
        sockets.iter().for_each(|socket| t.say("got", got(socket)));
    };
    send("without members");
    sockets[0].set(IPPROTO_IP, IP_ADD_MEMBERSHIP, [GROUP, LOOPBACK]).unwrap();
    sockets[0].set(IPPROTO_IP, IP_PKTINFO, 1).and(sockets[1].set(IPPROTO_IP, IP_RECVTTL, 1)).unwrap();
    send("one has joined");
    sockets[2]
        .set(IPPROTO_IP, IP_MULTICAST_ALL, 0)
        .and(sender.set(IPPROTO_IP, IP_MULTICAST_LOOP, 0))
        .unwrap();
    send("one takes only its own groups");
    t.say(
        "connect",
        (sockets[1].connect(&Address::inet("127.0.0.1", sender.name().port())), sockets[1].name()),
    );
    send("one is connected to the sender");
    sockets[0].set(IPPROTO_IP, IP_DROP_MEMBERSHIP, [GROUP, LOOPBACK]).unwrap();
    send("it has left");
});

probe!(a_group_of_a_link_is_bound_with_its_interface, needs super::has_ipv6, |t| {
    t.say("bind", ["ff02::fb", "ff05::fb"].map(|ip| Socket::new(AF_INET6, SOCK_DGRAM).bind(&Address::inet(ip, 0))));
});

probe!(a_broadcast_needs_its_option, |t| {
    let port = free_port();
    let sockets = ["0.0.0.0", "0.0.0.0", "127.255.255.255", "127.0.0.1"].map(|ip| shared(ip, port));
    let (sender, all) = (Socket::udp(), Address::inet("127.255.255.255", port));
    t.say("without", [sender.send_to("x", &all), sender.connect(&all)]);
    sockets[0].set(IPPROTO_IP, IP_PKTINFO, 1).unwrap();
    t.say("with", sender.with(SOL_SOCKET, SO_BROADCAST, 1).send_to("x", &all));
    sockets.iter().for_each(|socket| t.say("got", got(socket)));
});

/// `a` sends to `target`, and says who has heard it. `c` joins no group, and a partition cuts `d` off.
fn heard(target: &'static str) -> Vec<String> {
    let mut lines = entrance::in_world(1, |world, lines| async move {
        world.enable_ipv6();
        let [a, _, _, d] = ["a", "b", "c", "d"].map(|name| {
            let lines = lines.clone();
            world.process(name, move || {
                let socket = UdpSocket::bind(if target.starts_with('[') { "[::]:7" } else { "0.0.0.0:7" })?;
                match (name, target.starts_with('[')) {
                    ("c", _) => {}
                    (_, true) => socket.join_multicast_v6(&"ff02::fb".parse().unwrap(), 0)?,
                    (_, false) => socket.join_multicast_v4(&GROUP.into(), &Ipv4Addr::UNSPECIFIED)?,
                }
                std::thread::sleep(Duration::from_millis(100));
                if name == "a" {
                    socket.set_broadcast(true).and_then(|()| socket.send_to(b"x", target))?;
                }
                socket
                    .recv_from(&mut [0])
                    .map(|(_, from)| lines.transcript().0(format!("{name} from {from}")))
            })
        });
        world.partition(&[a], &[d]);
        sleep(Duration::from_secs(1)).await;
    });
    lines.sort();
    lines
}

#[test]
fn groups_reach_their_members_on_other_nodes() {
    let from =
        |names: &[&str], address| Vec::from_iter(names.iter().map(|name| format!("{name} from {address}:7")));
    assert_eq!(heard("239.83.71.1:7"), from(&["a", "b"], "10.0.0.2"));
    assert_eq!(heard("[ff02::fb]:7"), from(&["a", "b"], "[fd53:746f:726d::a00:2]"));
    for all in ["255.255.255.255:7", "10.255.255.255:7", "224.0.0.1:7"] {
        assert_eq!(heard(all), from(&["a", "b", "c"], "10.0.0.2"), "{all}");
    }
}

#[test]
fn with_ipv6_a_client_prefers_it_and_falls_back() {
    let lines = entrance::in_world(1, |world, lines| async move {
        world.enable_ipv6();
        for (name, address) in [("both", "[::]:7"), ("old", "0.0.0.0:7")] {
            world.process(name, move || {
                TcpListener::bind(address)?.incoming().try_for_each(|it| it.map(drop))
            });
        }
        let client = world.process("client", move || {
            std::thread::sleep(Duration::from_millis(100));
            ["both:7", "old:7"].into_iter().try_for_each(|name| {
                let stream = TcpStream::connect(name)?;
                lines.transcript().0(format!("{} to {}", stream.local_addr()?.ip(), stream.peer_addr()?));
                std::io::Result::Ok(())
            })
        });
        world.wait(client).await;
    });
    assert_eq!(lines, ["fd53:746f:726d::a00:4 to [fd53:746f:726d::a00:2]:7", "10.0.0.4 to 10.0.0.3:7"]);
}
