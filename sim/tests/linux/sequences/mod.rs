//! Sequences of calls that a seed draws: each call must have the same result in a world as on Linux.
//!
//! `STORMGLASS_SEQUENCES=2000` sets the number of sequences of each subject. No call waits.

mod files;
mod sockets;
mod space;
mod table;

use std::collections::BTreeMap;

use crate::entrance::{self, Run};
use crate::probe::{ATTEMPTS, Probe, Transcript};
use table::Table;

const LENGTH: usize = 60;
const START: &str = "sequence";

/// One step of a random sequence: makes one or a few system calls, and returns them and their results as text.
type Step = fn(&mut Table) -> Option<String>;

fn count() -> usize {
    std::env::var(entrance::SEQUENCES).map_or(20, |count| count.parse().expect("a number of sequences"))
}

fn run(t: &Transcript, steps: &[Step]) {
    call!(signal(libc::SIGPIPE, libc::SIG_IGN)).unwrap();
    call!(umask(0o022)).unwrap();
    for seed in 0..count() {
        t.say(START, seed);
        std::fs::create_dir(seed.to_string())
            .and_then(|()| std::env::set_current_dir(seed.to_string()))
            .unwrap();
        let mut table = Table::new(seed as u64);
        let step = || table.pick(steps)(&mut table).inspect(|_| sockets::acknowledge(&table));
        std::iter::repeat_with(step).flatten().take(LENGTH).for_each(&t.0);
        std::env::set_current_dir("..").unwrap();
    }
}

fn split(lines: &[String]) -> Vec<&[String]> {
    lines.chunk_by(|_, next| !next.starts_with(START)).collect()
}

fn compare(probe: Probe) {
    entrance::serve(probe);
    entrance::worlds(probe).iter().for_each(|run| compare_run(probe, run));
}

fn compare_run(probe: Probe, run: &Run) {
    let world = split(&run.lines);
    assert!(world.len() == count() && world.concat().ends_with(&["end".to_owned()]), "{:#?}", world.last());
    let mut differing: BTreeMap<usize, String> = (0..count()).map(|seed| (seed, String::new())).collect();
    for _ in 0..ATTEMPTS {
        let machine = entrance::machine(probe);
        let machine = split(&machine);
        assert_eq!(machine.len(), count(), "{:#?}", machine.last());
        differing.retain(|&seed, report| {
            let (linux, world) = (machine[seed], world[seed]);
            let same = linux.iter().zip(world).take_while(|(one, other)| one == other).count();
            *report = format!(
                "{}\nLinux: {:?}\nworld: {:?}",
                linux[..same].join("\n  "),
                linux.get(same),
                world.get(same)
            );
            linux != world
        });
        if differing.is_empty() {
            return;
        }
    }
    let mut reports: Vec<String> = differing.into_values().collect();
    reports.sort_by_key(|report| report.lines().count());
    panic!(
        "{} sequences differ in {}. The shortest:\n{}",
        reports.len(),
        run.entrance,
        reports[..reports.len().min(6)].join("\n")
    );
}

macro_rules! subjects {
    ($($name:ident: $steps:expr;)+) => {$(
        #[test]
        fn $name() {
            compare(Probe { name: concat!(module_path!(), "::", stringify!($name)), body: |t| run(t, &$steps) });
        }
    )+};
}

use files::{content, names, open, pipe};
use sockets::{connection, local, message, tcp, udp};
use table::{any, events};

subjects! {
    of_files: [open, names, content, any];
    of_pipes: [pipe, any, any, events, events];
    of_local_sockets: [local, connection, connection, message, any, events];
    of_tcp: [tcp, connection, connection, message, any, events];
    of_udp: [udp, connection, message, message, any, events];
    of_all_kinds: [open, names, content, pipe, local, tcp, udp, connection, message, any, any, events, events];
}
