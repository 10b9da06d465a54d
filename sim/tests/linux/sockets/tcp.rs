//! TCP: connecting, transferring and closing.

use std::thread;

use libc::*;

use super::socket::{Address, Socket, free_port};
use crate::calls::Poller;

probe!(a_new_socket_is_not_connected, |t| {
    let socket = Socket::tcp();
    t.say("name", socket.name());
    t.say("peer", socket.peer());
    t.say("events", socket.events());
    t.say("send", socket.send("x", 0));
    t.say("receive", socket.receive(1, 0));
    t.say("accept", socket.accept().err());
    t.say("shutdown in no direction", socket.shutdown(7));
    t.say("shutdown", socket.shutdown(SHUT_WR));
    t.say("a protocol of another type", Socket::open(AF_INET, SOCK_STREAM, IPPROTO_UDP).err());
    t.say("an unknown flag", Socket::open(AF_INET, SOCK_STREAM | 0x100, 0).err());
});

probe!(a_listener_transfers_nothing, |t| {
    let listener = Socket::listener().nonblocking();
    t.say("events", listener.events());
    t.say("accept", listener.accept().err());
    t.say("receive", listener.receive(1, 0));
    t.say("send", listener.send("x", 0));
    t.say("unread", listener.unread());
    t.say("connect", listener.connect(&listener.name()));
    t.say("bind again", listener.bind(&Address::inet("127.0.0.1", 0)));
    t.say("listen again", listener.listen(1));
    t.say("shut down writing", listener.shutdown(SHUT_WR));
    t.say("listens", listener.get(SOL_SOCKET, SO_ACCEPTCONN));
});

probe!(connecting_without_waiting, |t| {
    let (listener, client) = (Socket::listener(), Socket::tcp().nonblocking());
    t.say("first", client.connect(&listener.name()));
    t.say("events", client.wait(POLLOUT).events());
    t.say("error", client.error());
    t.say("second", client.connect(&listener.name()));
    t.say("third", client.connect(&listener.name()));
    t.say("listen", client.listen(1));
});

probe!(a_refusal_is_reported_once, |t| {
    let (closed, client) = (Socket::tcp().at("127.0.0.1"), Socket::tcp().nonblocking());
    t.say("connect", client.connect(&closed.name()));
    t.say("events", client.wait(POLLOUT).events());
    t.say("errors", [client.error(), client.error()]);
    t.say("events", client.events());
    t.say("receive", client.receive(1, 0));
    t.say("connect again", client.connect(&closed.name()));
    let client = Socket::tcp();
    t.say("blocking", client.connect(&closed.name()));
    t.say("events", client.events());
    let listener = closed.listening();
    t.say("the same socket later", client.connect(&listener.name()));
});

probe!(a_full_backlog_lets_connect_time_out, |t| {
    let listener = Socket::tcp().at("127.0.0.1");
    listener.listen(0).unwrap();
    let _first = Socket::tcp().connected(&listener.name());
    listener.wait(POLLIN);
    let second = Socket::tcp();
    second.set_timeout(SO_SNDTIMEO, 20);
    t.say("connect", [second.connect(&listener.name()), second.connect(&listener.name())]);
    t.say("events", second.events());
    t.say("send", second.send("x", MSG_DONTWAIT));
    t.say("peer", second.peer());
});

probe!(one_direction_ends_before_the_other, |t| {
    let [client, server] = Socket::tcp_pair();
    client.send("question", 0).unwrap();
    t.say("shutdown", client.shutdown(SHUT_WR));
    t.say("send", client.send("x", 0));
    t.say("events", [server.wait(POLLRDHUP).events(), client.events()]);
    t.say("unread", server.unread());
    t.say("receive", [server.receive(20, 0), server.receive(20, 0)]);
    server.send("answer", 0).unwrap();
    server.shutdown(SHUT_WR).unwrap();
    t.say("events", client.wait(POLLRDHUP).events());
    t.say("peer", client.peer());
    t.say("receive", [client.receive(20, 0), client.receive(20, 0)]);
});

probe!(an_orderly_end_is_no_error, |t| {
    let [client, server] = Socket::tcp_pair();
    drop(server);
    t.say("receive", client.receive(1, 0));
    t.say("shutdown", client.shutdown(SHUT_WR));
    t.say("events", client.wait(0).events());
    t.say("error", client.error());
});

probe!(a_closed_peer_answers_data_with_a_reset, |t| {
    let [client, server] = Socket::tcp_pair();
    drop(server);
    t.say("send", client.wait(POLLRDHUP).send("x", 0));
    t.say("events", client.wait(0).events());
    t.say("receive", client.receive(1, 0));
    t.say("send", [client.send("x", 0), client.send("x", 0)]);
    t.say("events", client.events());
});

probe!(closing_with_unread_data_resets, |t| {
    let [client, server] = Socket::tcp_pair();
    server.send("earlier", 0).unwrap();
    client.send("unread", 0).unwrap();
    server.wait(POLLIN);
    drop(server);
    t.say("events", client.wait(0).events());
    t.say("peer", client.peer());
    t.say("shutdown", client.shutdown(SHUT_WR));
    t.say("receive", [(); 3].map(|()| client.receive(20, MSG_WAITALL)));
});

probe!(lingering, |t| {
    for seconds in [0, 5] {
        let [client, server] = Socket::tcp_pair();
        server.set(SOL_SOCKET, SO_LINGER, [7, seconds]).unwrap();
        t.say("option", server.get(SOL_SOCKET, SO_LINGER));
        server.send("last", 0).unwrap();
        drop(server);
        t.say("receive", [client.receive(9, 0), client.receive(9, 0)]);
    }
});

probe!(data_after_the_end_of_reading, |t| {
    let [client, server] = Socket::tcp_pair();
    server.shutdown(SHUT_RD).unwrap();
    t.say("events", server.events());
    t.say("receive", server.receive(1, 0));
    server.shutdown(SHUT_WR).unwrap();
    client.wait(POLLRDHUP).send("x", 0).unwrap();
    t.say("the sender's error", client.wait(0).error());
});

probe!(closing_a_listener_resets_what_waits, |t| {
    let listener = Socket::listener();
    let client = Socket::tcp().connected(&listener.name());
    listener.wait(POLLIN);
    drop(listener);
    t.say("receive", client.receive(1, 0));
});

probe!(a_connection_that_was_reset_is_accepted, |t| {
    let listener = Socket::listener();
    let client = Socket::tcp().connected(&listener.name());
    listener.wait(POLLIN);
    t.say("abort", client.connect(&Address::unspecified()));
    t.say("receive", listener.accept().unwrap().receive(1, 0));
});

probe!(shutdown_ends_the_calls_of_other_threads, |t| {
    let (listener, [client, _server]) = (Socket::listener(), Socket::tcp_pair());
    thread::scope(|scope| {
        let accepting = scope.spawn(|| listener.accept().err());
        let receiving = scope.spawn(|| client.receive(1, 0));
        t.say("nothing yet", listener.gets_input());
        t.say("shutdown", [listener.shutdown(SHUT_RD), client.shutdown(SHUT_RD)]);
        t.say("accept", accepting.join().unwrap());
        t.say("receive", receiving.join().unwrap());
    });
    t.say("listen again", listener.listen(1));
});

probe!(flags_of_receiving, |t| {
    let [client, server] = Socket::tcp_pair();
    t.say("nothing", server.receive(4, MSG_DONTWAIT));
    t.say("an empty send", client.send("", 0));
    client.send("abcdefgh", 0).unwrap();
    t.say("peek", server.receive(3, MSG_PEEK));
    t.say("discard", server.message(2, 0, MSG_TRUNC));
    t.say("all, without waiting", server.receive(9, MSG_WAITALL | MSG_DONTWAIT));
    t.say("errors", server.receive(9, MSG_ERRQUEUE));
    thread::scope(|scope| {
        scope.spawn(|| (client.send("12", 0), client.gets_input(), client.send("345", 0)));
        t.say("peek at all", server.receive(4, MSG_WAITALL | MSG_PEEK));
        t.say("all", server.receive(4, MSG_WAITALL));
    });
    server.set_timeout(SO_RCVTIMEO, 20);
    t.say("until the timeout", [server.receive(4, MSG_WAITALL), server.receive(4, 0)]);
});

probe!(a_send_that_times_out_returns_what_it_has_sent, |t| {
    let [client, server] = Socket::tcp_pair();
    let client = client.with(SOL_SOCKET, SO_SNDBUF, 20_000);
    client.set_timeout(SO_SNDTIMEO, 20);
    let bytes = vec![b'x'; 8 << 20];
    let reported: usize = std::iter::from_fn(|| client.send(&bytes, 0).ok()).sum();
    drop(client);
    let received: usize =
        std::iter::from_fn(|| server.receive(1 << 16, 0).ok().map(|it| it.len()).filter(|&it| it > 0)).sum();
    t.say("the counts agree", reported > 0 && reported == received);
});

probe!(a_blocking_send_sends_everything, |t| {
    let [client, server] = Socket::tcp_pair();
    let client = client.with(SOL_SOCKET, SO_SNDBUF, 100_000);
    let text = "0123456".repeat(100_000);
    thread::scope(|scope| {
        let receiving = scope.spawn(|| server.receive(text.len(), MSG_WAITALL).unwrap() == text);
        t.say("send", client.send(&text, 0));
        t.say("unchanged", receiving.join().unwrap());
    });
});

probe!(corked_data_arrives_in_the_end, |t| {
    let [client, server] = Socket::tcp_pair();
    client.send("a", MSG_MORE).unwrap();
    client.send("b", 0).unwrap();
    t.say("with the next send", server.receive(2, MSG_WAITALL));
    client.set(IPPROTO_TCP, TCP_CORK, 1).unwrap();
    client.send("c", 0).unwrap();
    t.say("after a while", server.receive(9, 0));
});

probe!(the_low_mark_delays_readiness, |t| {
    let [client, server] = Socket::tcp_pair();
    let server = server.with(SOL_SOCKET, SO_RCVLOWAT, 3);
    client.send("ab", 0).unwrap();
    t.say("too little", server.gets_input());
    client.send("c", 0).unwrap();
    t.say("enough", server.wait(POLLIN).receive(9, 0));
});

probe!(a_deferred_connection_is_accepted_with_its_data, |t| {
    let listener = Socket::listener().with(IPPROTO_TCP, TCP_DEFER_ACCEPT, 50);
    t.say("option", listener.get(IPPROTO_TCP, TCP_DEFER_ACCEPT));
    let client = Socket::tcp().connected(&listener.name());
    t.say("without data", listener.gets_input());
    client.send("x", 0).unwrap();
    t.say("with data", listener.accept().unwrap().receive(1, 0));
});

probe!(every_arrival_is_an_edge, |t| {
    let listener = Socket::listener();
    let poller = Poller::watching(&listener, EPOLLIN | EPOLLET);
    let connect =
        || (Socket::tcp().with(IPPROTO_TCP, TCP_NODELAY, 1).connected(&listener.name()), poller.next());
    let [(client, first), (_other, second)] = [connect(), connect()];
    t.say("connections", [first, second, poller.take(0)]);
    let server = listener.accept().unwrap();
    let poller = Poller::watching(&server, EPOLLIN | EPOLLRDHUP | EPOLLET);
    for _ in 0..2 {
        client.send("x", 0).unwrap();
        t.say("data", [poller.next(), poller.take(0)]);
    }
    server.send("own", 0).unwrap();
    t.say("an acknowledgement", poller.take(20));
    client.shutdown(SHUT_WR).unwrap();
    t.say("the end", poller.next());
    client.wait(POLLIN);
    drop(client);
    t.say("a reset", poller.next());
});

probe!(room_is_an_edge_after_a_full_buffer, |t| {
    let [client, server] = Socket::tcp_pair();
    let client = client.with(SOL_SOCKET, SO_SNDBUF, 20_000).nonblocking();
    let poller = Poller::watching(&client, EPOLLOUT | EPOLLET);
    t.say("at first", poller.next());
    let sent: usize = std::iter::from_fn(|| client.send([0; 10_000], 0).ok()).sum();
    server.receive(sent, MSG_WAITALL).unwrap();
    t.say("after reading", poller.next());
});

probe!(loopback_has_many_addresses, |t| {
    let port = free_port();
    let at = |ip| Address::inet(ip, port);
    let listeners = ["127.0.0.1", "127.0.0.2"].map(|ip| Socket::tcp().bound(&at(ip)).listening());
    t.say("the wildcard address", Socket::tcp().bind(&at("0.0.0.0")));
    t.say("a foreign address", Socket::tcp().bind(&at("192.0.2.1")));
    t.say("a short address", Socket::tcp().bind(&Address(at("127.0.0.3").0[..8].to_vec())));
    t.say("another family", Socket::tcp().bind(&at("::1")));
    t.say("a third", Socket::tcp().connect(&at("127.0.0.3")));
    for (ip, listener) in [("0.0.0.0", &listeners[0]), ("127.0.0.2", &listeners[1])] {
        let client = Socket::tcp().connected(&at(ip));
        let server = listener.accept().unwrap();
        t.say(ip, [Ok(client.name()), client.peer(), Ok(server.name()), server.peer()]);
    }
});

probe!(a_bound_socket_connects_from_its_address, |t| {
    let listener = Socket::listener();
    let source = Address::inet("127.0.0.9", free_port());
    let bound = || Socket::tcp().with(SOL_SOCKET, SO_REUSEADDR, 1).bound(&source);
    let _client = bound().connected(&listener.name());
    t.say("the peer sees it", listener.accept().unwrap().peer() == Ok(source.clone()));
    let listener = Socket::listener();
    let _second = bound().connected(&listener.name());
    t.say("the same four-tuple", bound().connect(&listener.name()));
});

probe!(reuse_of_an_address, |t| {
    let address = Address::inet("127.0.0.1", free_port());
    let reusing = || Socket::tcp().with(SOL_SOCKET, SO_REUSEADDR, 1);
    let [one, other] = [(); 2].map(|()| reusing().bound(&address));
    t.say("without the option", Socket::tcp().bind(&address));
    t.say("listen", [one.listen(1), other.listen(1)]);
    t.say("beside a listener", reusing().bind(&address));
    let client = Socket::tcp().connected(&address);
    let server = one.accept().unwrap();
    drop((one, other));
    t.say("beside a connection", [Socket::tcp().bind(&address), reusing().bind(&address)]);
    drop(server);
    client.wait(POLLRDHUP);
    drop(client);
    t.say("in TIME-WAIT", [Socket::tcp().bind(&address), reusing().bind(&address)]);
});

probe!(listeners_share_a_port, |t| {
    let address = Address::inet("127.0.0.1", free_port());
    let listen = || Socket::tcp().with(SOL_SOCKET, SO_REUSEPORT, 1).bound(&address).listening().nonblocking();
    let [one, other] = [listen(), listen()];
    t.say("without the option", Socket::tcp().bind(&address));
    let _clients = [(); 40].map(|()| Socket::tcp().connected(&address));
    t.say("both get connections", [&one, &other].map(|it| it.wait(POLLIN).accept().is_ok()));
    drop(one);
    t.say("one is enough", (0..10).all(|_| Socket::tcp().connect(&address).is_ok()));
});

probe!(ipv6_is_apart_unless_a_socket_has_both, needs super::has_ipv6, |t| {
    let v6 = |only| Socket::new(AF_INET6, SOCK_STREAM).with(IPPROTO_IPV6, IPV6_V6ONLY, only);
    let port = free_port();
    let at = |ip| Address::inet(ip, port);
    let v4 = Socket::tcp().bound(&at("0.0.0.0")).listening();
    t.say("to IPv4", v6(0).connect(&at("::1")));
    t.say("bind beside IPv4", [v6(0).bind(&at("::")), v6(1).bind(&at("::")), v6(0).bind(&at("::1"))]);
    t.say("a mapped address", [v6(1).connect(&at("::ffff:127.0.0.1")), v6(1).bind(&at("::ffff:127.0.0.1"))]);
    let client = v6(0).connected(&at("::ffff:127.0.0.1"));
    t.say("mapped names", [Ok(client.name()), client.peer(), v4.accept().unwrap().peer()]);
    let both = v6(0).at("::").listening();
    t.say("too late", both.set(IPPROTO_IPV6, IPV6_V6ONLY, 1));
    for (client, ip) in [(Socket::tcp(), "127.0.0.1"), (v6(0), "::1")] {
        let _client = client.connected(&Address::inet(ip, both.name().port()));
        let server = both.accept().unwrap();
        t.say(ip, [Ok(server.name()), server.peer()]);
    }
});
