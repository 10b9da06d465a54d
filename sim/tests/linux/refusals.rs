//! What is not simulated fails and is listed, or else ends the run with a finding that names it. These run only in a world.

use std::ptr::null_mut;

use libc::*;
use stormglass_sim::{Seed, Sim};

use crate::calls::{Answer, Fd, Plain};
use crate::entrance;
use crate::probe::{Probe, Transcript};
use crate::sockets::socket::Socket;

#[track_caller]
fn is_refused(name: &str, body: fn(&Transcript)) {
    let said = entrance::linked(Probe { name: "", body }, 1);
    let names_it =
        |line: &String| line.starts_with("finding") && line.contains(name) && line.contains("node");
    assert!(said.iter().any(names_it), "{name} is not refused: {said:#?}");
}

#[track_caller]
fn is_absent(name: &str, body: fn() -> Answer) {
    let listed = entrance::in_fork(|| {
        let mut sim = Sim::new(Seed(1));
        let outcome = sim.run(|world| async move {
            let node =
                world.process("node", move || body().map(|_| panic!("it works")).or(Ok::<(), String>(())));
            world.wait(node).await;
        });
        let features = sim.executables().absent.into_iter().map(|it| format!("{}: {}", it.node, it.feature));
        outcome.findings.iter().map(|finding| format!("finding: {finding}")).chain(features).collect()
    });
    assert!(
        matches!(&listed[..], [one] if one.starts_with("node: ") && one.contains(name)),
        "{name}: {listed:#?}"
    );
}

#[test]
fn calls() {
    is_absent("io_uring_setup", || call!(syscall(SYS_io_uring_setup, 0, 0_usize)));
    is_absent("msgget", || call!(msgget(-1, 0)));
    is_refused("std::process::Command", |_| _ = std::process::Command::new("true").status());
}

#[test]
fn flags_and_commands() {
    is_absent("O_ASYNC", || Socket::udp().control(F_SETFL, O_ASYNC));
    is_absent("fcntl", || Fd::file("file", "").control(F_SETLEASE, F_WRLCK));
    is_refused("setitimer", |_| {
        _ = call!(syscall(SYS_setitimer, ITIMER_PROF, &itimerval::zeroed(), null_mut::<u8>()))
    });
    is_absent("MSG_OOB", || Socket::tcp_pair()[0].send("x", MSG_OOB));
}

#[test]
fn hints_for_the_drive_are_missing_but_not_refused() {
    const F_SET_RW_HINT: c_int = 1036;
    let body = |t: &Transcript| t.say("hint", Fd::file("file", "").control(F_SET_RW_HINT, 0));
    let said = entrance::linked(Probe { name: "", body }, 1);
    assert!(matches!(&said[..], [line, _end] if line.contains("os error 22")), "{said:#?}");
}

#[test]
fn options_of_sockets() {
    is_absent("SO_TIMESTAMP", || Socket::udp().set(SOL_SOCKET, SO_TIMESTAMP, 1));
    is_absent("MSG_FASTOPEN", || Socket::tcp().send("x", MSG_FASTOPEN));
    is_absent("TCP_MAXSEG", || Socket::tcp().set(IPPROTO_TCP, TCP_MAXSEG, 500));
}
