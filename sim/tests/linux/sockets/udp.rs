//! UDP.

use libc::*;

use super::socket::{Address, Control, Socket, free_port, header};
use crate::calls::Poller;

/// Returns a socket that is connected to another, and that one.
fn pair() -> [Socket; 2] {
    let receiver = Socket::udp().at("127.0.0.1");
    [Socket::udp().connected(&receiver.name()), receiver]
}

probe!(a_new_socket_has_no_address, |t| {
    let socket = Socket::udp();
    t.say("name", socket.name());
    t.say("events", socket.events());
    t.say("receive", socket.receive(1, MSG_DONTWAIT));
    t.say("listen", socket.listen(1));
    t.say("accept", socket.accept().err());
    t.say("send", socket.send("x", 0));
    t.say("to port 0", socket.send_to("x", &Address::inet("127.0.0.1", 0)));
    t.say("name", socket.name());
    t.say("bind", socket.bind(&Address::inet("127.0.0.1", 0)));
});

probe!(datagrams_keep_their_sizes, |t| {
    let [sender, receiver] = pair();
    t.say("largest", [65_508, 65_507].map(|size| sender.send(vec![b'x'; size], 0)));
    t.say("unread", receiver.wait(POLLIN).unread());
    t.say("cut", receiver.message(3, 0, MSG_PEEK));
    t.say("the whole length", receiver.message(3, 0, MSG_TRUNC));
    sender.send("", 0).unwrap();
    t.say("empty", receiver.message(3, 0, 0));
    t.say("in parts", [sender.send("ab", MSG_MORE), sender.send("cd", 0)]);
    t.say("joined", receiver.receive(9, 0));
    receiver.set_timeout(SO_RCVTIMEO, 10);
    t.say("timeout", receiver.receive(9, 0));
});

probe!(connecting_chooses_the_source_and_filters, |t| {
    let [sender, receiver] = pair();
    t.say("names", [Ok(sender.name()), sender.peer()]);
    Socket::udp().send_to("stranger", &sender.name()).unwrap();
    receiver.send_to("peer", &sender.name()).unwrap();
    t.say("receive", sender.receive(9, 0));
    t.say("dissolve", sender.connect(&Address::unspecified()));
    t.say("names", [Ok(sender.name()), sender.peer()]);
});

probe!(a_closed_port_is_an_error_of_a_connected_socket, |t| {
    // Its port is taken, and closed to all but its peer.
    let [closed, _peer] = pair();
    let socket = Socket::udp();
    socket.send_to("x", &closed.name()).unwrap();
    t.say("not connected", socket.gets_input());
    let socket = socket.connected(&closed.name());
    let fail = || socket.send("x", 0).map(|_| socket.wait(0)).unwrap();
    t.say("events", fail().events());
    t.say("errors", [socket.error(), socket.error()]);
    t.say("send", fail().send("x", 0));
    t.say("receive", [fail().receive(1, 0), socket.receive(1, MSG_DONTWAIT)]);
});

probe!(a_full_buffer_drops_datagrams, |t| {
    let [sender, receiver] = pair();
    let receiver = receiver.with(SOL_SOCKET, SO_RCVBUF, 20_000);
    for _ in 0..2 {
        t.say("all are sent", (0..200).all(|_| sender.send([0; 1000], 0).is_ok()));
        let count = std::iter::from_fn(|| receiver.gets_input().then(|| receiver.receive(1, 0))).count();
        t.say("some arrive", (8..40).contains(&count));
    }
});

probe!(shutdown_ends_both_directions, |t| {
    let [sender, receiver] = pair();
    t.say("not connected", receiver.shutdown(SHUT_RD));
    t.say("receive", [receiver.receive(1, 0), receiver.receive(1, MSG_DONTWAIT)]);
    t.say("connected", sender.shutdown(SHUT_RDWR));
    t.say("send", sender.send("x", 0));
    t.say("events", [sender.events(), receiver.events()]);
});

probe!(every_datagram_is_an_edge, |t| {
    let [sender, receiver] = pair();
    let poller = Poller::watching(&receiver, EPOLLIN | EPOLLET);
    for _ in 0..2 {
        sender.send("x", 0).unwrap();
        t.say("events", [poller.next(), poller.take(0)]);
    }
});

probe!(the_most_specific_socket_receives, |t| {
    let port = free_port();
    let bind = |ip| Socket::udp().with(SOL_SOCKET, SO_REUSEADDR, 1).bound(&Address::inet(ip, port));
    let [specific, older, newer] = ["127.0.0.2", "0.0.0.0", "0.0.0.0"].map(bind);
    t.say("without the option", Socket::udp().bind(&specific.name()));
    for ip in ["127.0.0.1", "127.0.0.2"] {
        Socket::udp().send_to(ip, &Address::inet(ip, port)).unwrap();
    }
    t.say("receive", [specific.receive(20, 0), newer.receive(20, 0), older.receive(20, MSG_DONTWAIT)]);
});

probe!(a_flow_stays_with_one_socket_of_a_shared_port, |t| {
    let address = Address::inet("127.0.0.1", free_port());
    let receivers = [(); 2].map(|()| Socket::udp().with(SOL_SOCKET, SO_REUSEPORT, 1).bound(&address));
    let senders = [(); 40].map(|()| Socket::udp().connected(&address));
    senders.iter().chain(&senders).for_each(|sender| _ = sender.send("x", 0));
    let [one, other] = receivers.map(|socket| {
        let next = || socket.gets_input().then(|| socket.message(1, 0, 0).unwrap().from.port());
        std::iter::from_fn(next).collect::<Vec<u16>>()
    });
    t.say("both receive", !one.is_empty() && !other.is_empty());
    t.say("a sender reaches both", one.iter().any(|port| other.contains(port)));
});

probe!(control_messages_describe_a_datagram, |t| {
    let asking = |socket: Socket, name| socket.with(IPPROTO_IP, name, 1);
    let receiver = [IP_PKTINFO, IP_RECVTOS, IP_RECVTTL].into_iter().fold(Socket::udp().at("0.0.0.0"), asking);
    let sender = Socket::udp().with(IPPROTO_IP, IP_TTL, 9).with(IPPROTO_IP, IP_TOS, 0x10);
    let sender = sender.connected(&Address::inet("127.0.0.5", receiver.name().port()));
    sender.send("options", 0).unwrap();
    t.say("little room", [0, 20, 40].map(|room| receiver.message(9, room, MSG_PEEK)));
    t.say("options", receiver.message(9, 200, 0));
    let source = Control::numbers(IPPROTO_IP, IP_PKTINFO, &[0, c_int::from_ne_bytes([127, 0, 0, 7]), 0]);
    sender.send_with("own", &[source, Control::numbers(IPPROTO_IP, IP_TOS, &[2])]).unwrap();
    t.say("messages", receiver.message(9, 200, 0));
    t.say("out of range", sender.send_with("x", &[Control::numbers(IPPROTO_IP, IP_TTL, &[0])]));
});

probe!(ipv6_sockets_take_both_families, needs super::has_ipv6, |t| {
    let v6 = || Socket::new(AF_INET6, SOCK_DGRAM).with(IPPROTO_IPV6, IPV6_V6ONLY, 0);
    let receiver = v6().with(IPPROTO_IPV6, IPV6_RECVPKTINFO, 1).with(IPPROTO_IPV6, IPV6_RECVTCLASS, 1);
    let receiver = receiver.with(IPPROTO_IP, IP_RECVTOS, 1).at("::");
    for ip in ["::1", "::ffff:127.0.0.1", "127.0.0.1"] {
        let sender = v6().connected(&Address::inet(ip, receiver.name().port()));
        sender.send_with("x", &[Control::numbers(IPPROTO_IPV6, IPV6_TCLASS, &[1])]).unwrap();
        t.say(ip, (sender.name(), sender.peer(), receiver.message(1, 200, 0)));
    }
    t.say("from IPv4", Socket::udp().send_to("x", &Address::inet("::1", receiver.name().port())));
});

probe!(several_datagrams_in_one_call, |t| {
    let [sender, receiver] = pair();
    let mut buffers = [*b"one", *b"two", *b"six"];
    let mut parts = buffers.each_mut().map(|it| iovec { iov_base: it.as_mut_ptr().cast(), iov_len: 3 });
    let mut entries = parts.each_mut().map(|part| mmsghdr { msg_hdr: header(part), msg_len: 0 });
    t.say("send", call!(sendmmsg(sender.number(), entries[1..].as_mut_ptr(), 2, 0)));
    t.say("lengths", entries.map(|entry| entry.msg_len));
    let mut received = 0;
    while received < 2 {
        let (rest, forever) = (&mut entries[received..], std::ptr::null_mut());
        received += call!(recvmmsg(
            receiver.number(),
            rest.as_mut_ptr(),
            rest.len() as _,
            MSG_WAITFORONE as _,
            forever
        ))
        .unwrap();
    }
    t.say("received", (received, buffers));
});
