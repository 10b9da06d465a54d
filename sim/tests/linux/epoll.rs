//! `epoll`, `poll` and `select`.

use std::ptr::null_mut;
use std::thread;

use libc::*;

use crate::calls::{Fd, Plain, Poller};

probe!(levels_edges_and_single_shots, |t| {
    for mode in [0, EPOLLET, EPOLLONESHOT, EPOLLET | EPOLLONESHOT] {
        let [reader, writer] = Fd::pipe(0);
        let poller = Poller::watching(&reader, EPOLLIN | mode);
        let twice = || [poller.take(0), poller.take(0)];
        t.say("empty", twice());
        t.say("written", (writer.write("ab"), twice()));
        t.say("partly read", (reader.read(1), twice()));
        t.say("written again", (writer.write("c"), twice()));
        t.say("changed", (poller.control(EPOLL_CTL_MOD, &reader, EPOLLIN | mode, 1), twice()));
        t.say("read before the wait", (writer.write("d"), reader.read(9), twice()));
        drop(writer);
        t.say("closed", twice());
    }
});

probe!(wrong_registrations, |t| {
    let (poller, counter, file) = (Poller::new(), Fd::counter(0, 0), Fd::file("file", ""));
    for operation in [EPOLL_CTL_MOD, EPOLL_CTL_DEL, EPOLL_CTL_ADD, EPOLL_CTL_ADD, 9] {
        t.say("change", [&counter, &file, &poller.0].map(|it| poller.control(operation, it, EPOLLIN, 0)));
    }
    t.say("no room", poller.take_some(0, 0));
    t.say("no bytes", (poller.0.read(8), poller.0.write("x")));
    let wrong = Poller(counter.duplicate());
    t.say("no instance", (wrong.take_some(1, 0), wrong.control(EPOLL_CTL_ADD, &poller.0, EPOLLIN, 0)));
});

probe!(exclusive_registrations_are_limited, |t| {
    let (poller, counter) = (Poller::new(), Fd::counter(1, 0));
    let exclusive =
        |operation, file, more| poller.control(operation, file, EPOLLIN | EPOLLEXCLUSIVE | more, 0);
    let inner = Poller::new();
    t.say(
        "invalid",
        [exclusive(EPOLL_CTL_ADD, &counter, EPOLLONESHOT), exclusive(EPOLL_CTL_ADD, &inner.0, 0)],
    );
    t.say("valid", (exclusive(EPOLL_CTL_ADD, &counter, 0), poller.take(0)));
    t.say(
        "changing",
        [exclusive(EPOLL_CTL_MOD, &counter, 0), poller.control(EPOLL_CTL_MOD, &counter, EPOLLIN, 0)],
    );
});

probe!(a_registration_lasts_as_long_as_the_open_file, |t| {
    let counter = Fd::counter(1, 0);
    let (poller, copy) = (Poller::watching(&counter, EPOLLIN), counter.duplicate());
    t.say("twice", (poller.control(EPOLL_CTL_ADD, &copy, EPOLLOUT, 1), poller.take(0)));
    drop(counter);
    t.say("one is closed", poller.take(0));
    drop(copy);
    t.say("both are", poller.take(0));
});

probe!(ready_files_take_turns, |t| {
    let (poller, counters) = (Poller::new(), [(); 3].map(|()| Fd::counter(1, 0)));
    for (tag, counter) in counters.iter().enumerate() {
        poller.control(EPOLL_CTL_ADD, counter, EPOLLIN, tag).unwrap();
    }
    t.say("two at a time", [(); 4].map(|()| poller.take_some(2, 0)));
});

probe!(an_instance_watches_another, |t| {
    let counter = Fd::counter(0, 0);
    let inner = Poller::watching(&counter, EPOLLIN | EPOLLET);
    let outer = Poller::watching(&inner.0, EPOLLIN);
    t.say("a circle", inner.control(EPOLL_CTL_ADD, &outer.0, EPOLLIN, 0));
    t.say("quiet", outer.take(1));
    thread::scope(|scope| {
        scope.spawn(|| counter.write(1_u64.to_ne_bytes()));
        t.say("woken", (outer.next(), inner.0.events(), inner.take(0), outer.take(0)));
    });
});

probe!(a_registration_wakes_a_waiting_thread, |t| {
    let (poller, counter) = (Poller::new(), Fd::counter(1, 0));
    thread::scope(|scope| {
        let waiting = scope.spawn(|| poller.next());
        t.say("quiet", poller.0.gets_input());
        poller.control(EPOLL_CTL_ADD, &counter, EPOLLIN, 4).unwrap();
        t.say("woken", waiting.join().unwrap());
    });
});

probe!(poll_marks_each_entry, |t| {
    let ([reader, writer], file) = (Fd::pipe(0), Fd::file("file", ""));
    let closed = file.duplicate().number();
    let numbers = [reader.number(), writer.number(), file.number(), closed, -1];
    let mut entries = numbers.map(|fd| pollfd { fd, events: POLLIN | POLLWRNORM | POLLPRI, revents: -1 });
    t.say("ready", (call!(poll(entries.as_mut_ptr(), 5, -1)), entries.map(|entry| entry.revents)));
    t.say("nothing to wait for", call!(poll(null_mut(), 0, 1)));
});

probe!(select_keeps_the_ready_ones, |t| {
    let [reader, writer] = Fd::pipe(0);
    let select = |numbers: [c_int; 2]| {
        let (mut sets, mut limit) = ([fd_set::zeroed(); 3], timeval { tv_sec: 0, tv_usec: 1000 });
        let [read, write, except] = sets.each_mut().map(|set| &raw mut *set);
        // SAFETY: the numbers are small enough for a set.
        unsafe {
            [read, write, except].iter().for_each(|&set| numbers.iter().for_each(|&it| FD_SET(it, set)));
            let count = crate::calls::answer(libc::select(1024, read, write, except, &raw mut limit));
            (
                count,
                [read, write, except].map(|set| numbers.map(|it| FD_ISSET(it, set))),
                count == Ok(0) && limit.tv_usec == 0,
            )
        }
    };
    t.say("timeout", select([reader.number(); 2]));
    writer.write("x").unwrap();
    t.say("ready", select([reader.number(), writer.number()]));
    let closed = reader.duplicate().number();
    t.say("closed", select([reader.number(), closed]));
});
