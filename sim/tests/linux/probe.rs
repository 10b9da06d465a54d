//! Probes, and the comparison of what they say.

use std::fmt::Debug;

use crate::entrance::{self, Run};

/// Defines a test whose code must produce the same output on the host and in a world.
macro_rules! probe {
    ($name:ident, $(needs $condition:path,)? |$t:ident| $body:block) => {
        #[test]
        fn $name() {
            $(if !$condition() {
                return crate::probe::skip(stringify!($name), concat!(stringify!($condition), " is false on the host"));
            })?
            let name = concat!(module_path!(), "::", stringify!($name));
            crate::probe::Probe { name, body: |$t| $body }.compare();
        }
    };
}

/// Does the same for what only executables can do.
macro_rules! executable_probe {
    ($name:ident, |$t:ident| $body:block) => {
        #[test]
        fn $name() {
            let name = concat!(module_path!(), "::", stringify!($name));
            crate::probe::Probe { name, body: |$t| $body }.compare_in(crate::entrance::traced);
        }
    };
}

#[derive(Clone, Copy)]
pub(crate) struct Probe {
    /// The path of its test, with the name of this program.
    pub(crate) name: &'static str,
    pub(crate) body: fn(&Transcript),
}

/// Takes what a probe says.
pub(crate) struct Transcript(pub(crate) Box<dyn Fn(String) + Sync>);

impl Transcript {
    pub(crate) fn say(&self, what: &str, value: impl Debug) {
        self.0(format!("{what}: {value:?}"));
    }
}

/// The last line of a probe that returns.
const END: &str = "end";

/// How often Linux is asked. On a busy machine it may deliver a packet later than the call that sends it.
pub(crate) const ATTEMPTS: usize = 3;

impl Probe {
    pub(crate) fn run(self, transcript: &Transcript) {
        (self.body)(transcript);
        transcript.0(END.to_owned());
    }

    pub(crate) fn compare(self) {
        self.compare_in(entrance::worlds);
    }

    pub(crate) fn compare_in(self, worlds: fn(Probe) -> Vec<Run>) {
        entrance::serve(self);
        let (mut worlds, mut machine) = (worlds(self), Vec::new());
        for _ in 0..ATTEMPTS {
            machine = entrance::machine(self);
            worlds.retain(|world| world.lines != machine);
            if worlds.is_empty() {
                let is_whole = machine.last().is_some_and(|last| last == END || last.starts_with("signal"));
                return assert!(is_whole && machine.len() > 1, "the probe is broken: {machine:#?}");
            }
        }
        let report = |world: &Run| {
            format!("{} differs from Linux:\n{}", world.entrance, differences(&machine, &world.lines))
        };
        panic!("{}", worlds.iter().map(report).collect::<String>());
    }
}

fn differences(machine: &[String], world: &[String]) -> String {
    let line = |lines: &[String], index: usize| lines.get(index).cloned().unwrap_or_default();
    (0..machine.len().max(world.len()))
        .filter(|&index| machine.get(index) != world.get(index))
        .map(|index| {
            format!("{index:3} Linux: {}\n    world: {}\n", line(machine, index), line(world, index))
        })
        .collect()
}

/// Prints that the host cannot run a probe, bypassing the test runner's output capture.
pub(crate) fn skip(name: &str, why: &str) {
    use std::io::Write;
    _ = writeln!(std::io::stderr(), "SKIPPED: {name}: {why}");
}
