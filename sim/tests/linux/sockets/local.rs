//! Compares simulated Unix sockets with those of real Linux.

use std::io::Read;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileTypeExt;

use libc::*;

use super::socket::{Address, Control, Message, Socket};
use crate::calls::Poller;

const KINDS: [c_int; 3] = [SOCK_STREAM, SOCK_SEQPACKET, SOCK_DGRAM];

fn local(kind: c_int) -> Socket {
    Socket::new(AF_UNIX, kind)
}

probe!(a_new_socket_is_not_connected, |t| {
    for socket in KINDS.map(local) {
        t.say("names", [Ok(socket.name()), socket.peer()]);
        t.say("events", socket.events());
        t.say("send", socket.send("x", 0));
        t.say("receive", socket.receive(1, MSG_DONTWAIT));
        t.say("listen", socket.listen(1));
        t.say("accept", socket.accept().err());
        t.say("a name is chosen", (socket.bind(&Address::local("")), socket.name()));
    }
});

probe!(only_a_stream_joins_messages, |t| {
    for [one, other] in KINDS.map(Socket::local_pair) {
        t.say("send", ["abc", "", "de", "f"].map(|text| one.send(text, 0)));
        t.say("unread", other.unread());
        t.say("peek", other.message(4, 0, MSG_PEEK));
        t.say("receive", [2, 9, 9, 9, 9].map(|limit| other.message(limit, 0, MSG_DONTWAIT)));
        other.set_timeout(SO_RCVTIMEO, 10);
        t.say("timeout", other.receive(1, 0));
    }
});

probe!(the_peer_closes, |t| {
    for (kind, unread) in KINDS.into_iter().flat_map(|kind| [(kind, false), (kind, true)]) {
        let [one, other] = Socket::local_pair(kind);
        other.send("last", 0).unwrap();
        if unread {
            one.send("x", 0).unwrap();
        }
        drop(other);
        t.say("events", one.events());
        t.say("receive", [(); 3].map(|()| one.receive(9, MSG_DONTWAIT)));
        t.say("send", [one.send("x", 0), one.send("x", 0)]);
        t.say("peer", one.peer());
    }
});

probe!(shutdown_reaches_the_peer, |t| {
    for (kind, how) in KINDS.into_iter().flat_map(|kind| [SHUT_RD, SHUT_WR, SHUT_RDWR].map(|how| (kind, how)))
    {
        let pair = Socket::local_pair(kind);
        pair[0].shutdown(how).unwrap();
        t.say("events", pair.each_ref().map(|it| it.events()));
        t.say("receive", pair.each_ref().map(|it| it.receive(1, MSG_DONTWAIT)));
        t.say("send", pair.each_ref().map(|it| it.send("x", 0)));
    }
});

probe!(a_full_buffer_blocks_until_the_peer_reads, |t| {
    for [one, other] in KINDS.map(Socket::local_pair) {
        let one = one.with(SOL_SOCKET, SO_SNDBUF, 20_000).nonblocking();
        let poller = Poller::watching(&one, EPOLLOUT | EPOLLET);
        t.say("larger than the buffer", one.send(vec![0; 100_000], 0).map(|count| count < 100_000));
        while one.send([0; 1000], 0).is_ok() {}
        t.say("full", (one.events(), poller.take(0)));
        while other.receive(5000, MSG_DONTWAIT).is_ok() {}
        t.say("empty", poller.take(0));
    }
});

probe!(a_path_is_a_file, |t| {
    let path = Address::local("admin.sock");
    t.say("missing", local(SOCK_STREAM).connect(&path));
    t.say("in a missing folder", local(SOCK_STREAM).bind(&Address::local("no/admin.sock")));
    let listener = local(SOCK_STREAM).bound(&path);
    t.say("is a socket", std::fs::metadata("admin.sock").unwrap().file_type().is_socket());
    t.say("not listening", local(SOCK_STREAM).connect(&path));
    let listener = listener.listening();
    t.say("another type", local(SOCK_DGRAM).connect(&path));
    std::fs::rename("admin.sock", "moved").unwrap();
    let client = local(SOCK_STREAM).connected(&Address::local("moved"));
    let server = listener.accept().unwrap();
    t.say("names", [Ok(client.name()), client.peer(), Ok(server.name()), server.peer()]);
    server.send("x", 0).unwrap();
    t.say("source", client.message(1, 0, 0));
    drop(listener);
    t.say(
        "left behind",
        [
            local(SOCK_STREAM).connect(&Address::local("moved")),
            local(SOCK_STREAM).bind(&Address::local("moved")),
        ],
    );
    std::fs::write("plain", "").unwrap();
    t.say("a plain file", local(SOCK_STREAM).connect(&Address::local("plain")));
});

probe!(an_abstract_name_ends_with_its_socket, |t| {
    let name = Address::unique(0);
    let listener = local(SOCK_SEQPACKET).bound(&name).listening();
    t.say("twice", [local(SOCK_SEQPACKET).bind(&name), listener.bind(&Address::unique(1))]);
    let client = local(SOCK_SEQPACKET).connected(&name);
    t.say("again", client.connect(&name));
    drop(listener);
    t.say("never accepted", client.receive(1, 0));
    t.say("gone", local(SOCK_SEQPACKET).connect(&name));
    t.say("free", local(SOCK_SEQPACKET).bind(&name));
});

probe!(a_full_backlog_blocks, |t| {
    let listener = local(SOCK_STREAM).bound(&Address::unique(0));
    listener.listen(1).unwrap();
    let clients = [(); 3].map(|()| local(SOCK_STREAM).nonblocking());
    t.say("connect", clients.each_ref().map(|it| it.connect(&listener.name())));
    std::thread::scope(|scope| {
        let waiting = scope.spawn(|| local(SOCK_STREAM).connect(&listener.name()));
        clients[0].gets_input();
        listener.accept().unwrap();
        t.say("after accept", waiting.join().unwrap());
    });
});

probe!(datagrams_go_to_names, |t| {
    let [one, other] = ["one", "other"].map(|path| local(SOCK_DGRAM).bound(&Address::local(path)));
    let stranger = local(SOCK_DGRAM);
    t.say("send", [&one, &stranger].map(|it| it.send_to("x", &other.name())));
    t.say("sources", [other.message(1, 0, 0), other.message(1, 0, 0)]);
    let other = other.connected(&one.name());
    t.say("connected to another", [stranger.send_to("x", &other.name()), stranger.connect(&other.name())]);
});

probe!(a_peer_has_credentials, |t| {
    let [one, _other] = Socket::local_pair(SOCK_STREAM);
    let folder = std::fs::File::create("own").unwrap().metadata().unwrap();
    let (user, group) =
        (std::os::unix::fs::MetadataExt::uid(&folder), std::os::unix::fs::MetadataExt::gid(&folder));
    t.say(
        "the own",
        one.get(SOL_SOCKET, SO_PEERCRED)
            == Ok([std::process::id(), user, group].map(|it| it as c_int).to_vec()),
    );
});

/// Returns the files that came with a message.
fn files(message: &Message) -> Vec<Socket> {
    let numbers = message.control.iter().flat_map(|control| control.data.chunks(4));
    numbers.map(|bytes| Socket::own(c_int::from_ne_bytes(bytes.try_into().unwrap()) as usize)).collect()
}

probe!(descriptors_travel_with_bytes, |t| {
    for [one, other] in KINDS.map(Socket::local_pair) {
        let (mut reader, writer) = std::io::pipe().unwrap();
        let rights = [Control::numbers(SOL_SOCKET, SCM_RIGHTS, &[writer.as_raw_fd(); 3])];
        t.say("closed", one.send_with("x", &[Control::numbers(SOL_SOCKET, SCM_RIGHTS, &[-1])]));
        t.say("send", ["a", "b", "c"].map(|text| one.send_with(text, &rights)));
        drop(writer);
        for room in [64, 24, 0] {
            let message = other.message(9, room, 0).unwrap();
            let files = files(&message);
            t.say("receive", (message.count, &message.text, message.flags, files.len()));
            files.into_iter().for_each(|file| _ = file.write("x"));
        }
        t.say("all are closed", reader.read_to_end(&mut Vec::new()).unwrap());
    }
});
