//! Pipes and counters.

use std::thread;

use libc::*;

use crate::calls::{Fd, c};

pub(crate) fn has_small_pages() -> bool {
    call!(sysconf(_SC_PAGESIZE)) == Ok(4096)
}

probe!(each_end_has_one_direction, |t| {
    let [reader, writer] = Fd::pipe(O_NONBLOCK | O_CLOEXEC);
    for end in [&reader, &writer] {
        t.say("transfer", (end.read(1), end.read(0), end.write(""), end.events()));
        t.say("no position", (end.seek(0, SEEK_CUR), end.read_at(1, 0), end.write_at("x", 0)));
        t.say("settings", (end.control(F_GETFL, 0), end.control(F_GETFD, 0), end.status().st_mode));
    }
    t.say("joined", (writer.write("ab"), writer.write("cd"), writer.unread(), reader.read(3)));
    drop(writer);
    t.say("the end", (reader.events(), reader.read(9), reader.events(), reader.read(9)));
});

probe!(without_a_reader, |t| {
    let [_, writer] = Fd::pipe(0);
    call!(signal(SIGPIPE, SIG_IGN)).unwrap();
    t.say("ignoring the signal", (writer.events(), writer.write(""), writer.write("x")));
    call!(signal(SIGPIPE, SIG_DFL)).unwrap();
    t.say("survived", writer.write("x"));
});

probe!(small_writes_are_never_split, needs has_small_pages, |t| {
    let [reader, writer] = Fd::pipe(O_NONBLOCK);
    t.say("capacity", [writer.control(F_SETPIPE_SZ, 5000), reader.control(F_GETPIPE_SZ, 0)]);
    t.say("write", [3000, 3000, 3000, 1000, 200].map(|length| writer.write(vec![0; length])));
    t.say("full", (writer.events(), writer.control(F_SETPIPE_SZ, 1)));
    t.say("room", [2999, 1].map(|limit| (reader.bytes(limit).map(|it| it.len()), writer.events())));
    t.say("a large one", writer.write(vec![0; 20_000]));
});

probe!(a_blocking_write_waits_for_the_reader, |t| {
    let [reader, writer] = Fd::pipe(0);
    let writing = thread::spawn(move || writer.write(vec![7; 3 << 20]));
    let pieces = std::iter::from_fn(|| reader.bytes(50_000).ok().filter(|bytes| !bytes.is_empty()));
    t.say("counts", (pieces.map(|bytes| bytes.len()).sum::<usize>(), writing.join().unwrap()));
});

probe!(a_pipe_with_a_name, |t| {
    call!(mkfifo(c("pipe").as_ptr(), 0o600)).unwrap();
    t.say("no reader", Fd::open("pipe", O_WRONLY | O_NONBLOCK));
    let reader = Fd::open("pipe", O_RDONLY | O_NONBLOCK).unwrap();
    t.say("no writer yet", (reader.events(), reader.read(1), reader.control(F_GETFL, 0)));
    t.say(
        "its status is that of the name",
        reader.status().st_ino == Fd::open("pipe", O_PATH).unwrap().status().st_ino,
    );
    t.say("a writer", (Fd::open("pipe", O_WRONLY).unwrap().write("lost"), reader.events()));
    let later = Fd::open("pipe", O_RDONLY | O_NONBLOCK).unwrap();
    t.say("a later reader has seen no writer", later.events());
    drop((reader, later));
    let writing = thread::spawn(|| Fd::open("pipe", O_WRONLY).unwrap().write("new"));
    t.say("both wait", (Fd::open("pipe", O_RDONLY).unwrap().read(9), writing.join().unwrap()));
});

probe!(counters, |t| {
    for flags in [0, EFD_SEMAPHORE] {
        let counter = Fd::counter(1, flags | EFD_NONBLOCK);
        let add = |count: u64| counter.write(count.to_ne_bytes());
        t.say("sizes", (counter.read(7), counter.write("short"), add(u64::MAX)));
        t.say("take", (add(1), counter.events(), [(); 3].map(|()| counter.count()), counter.events()));
        t.say("full", (add(u64::MAX - 1), add(1), add(0), counter.events()));
    }
});
