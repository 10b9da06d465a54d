//! Executables as nodes. They need only `sh`, coreutils, util-linux and this program.
#![cfg(target_os = "linux")]
#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    unsafe_code,
    reason = "programs use std and libc directly"
)]

/// Ends a test, and says so, if this host forbids tracing.
macro_rules! needs_tracing {
    () => {
        if crate::is_skipped() {
            return;
        }
    };
}

#[cfg(target_arch = "aarch64")]
mod aarch64;
#[expect(dead_code, reason = "these tests use only a part")]
#[path = "../cpu/mod.rs"]
mod cpu;
mod faults;
mod files;
mod machine;
mod programs;
mod shell;
mod timing;
#[cfg(target_arch = "x86_64")]
mod x86_64;

use std::cell::RefCell;
use std::io::Write;
use std::rc::Rc;

use stormglass_sim::process::{Exit, Program, check_tracing};
use stormglass_sim::{Outcome, Seed, Sim, World};

fn is_skipped() -> bool {
    if std::env::var_os("ON_NODE").is_some() {
        return false;
    }
    let Err(why) = check_tracing() else { return false };
    // Unlike `eprintln`, this is shown for a test that passes.
    _ = writeln!(std::io::stderr(), "SKIPPED: {}: {why}", std::thread::current().name().unwrap());
    true
}

fn sh(script: &str) -> Program {
    Program::new("/bin/sh").args(["-c", script])
}

/// The lines that programs have written.
#[derive(Clone, Default)]
struct Lines(Rc<RefCell<Vec<String>>>);

impl Lines {
    fn of(&self, program: Program) -> Program {
        let lines = self.clone();
        program.on_line(move |_, line| lines.0.borrow_mut().push(String::from_utf8_lossy(line).into_owned()))
    }

    fn take(&self) -> Vec<String> {
        self.0.take()
    }
}

fn run<T, F: Future<Output = T>>(test: impl FnOnce(World) -> F) -> T {
    Sim::new(Seed(1)).run(test).unwrap()
}

#[derive(Debug, PartialEq)]
struct Ended {
    exit: Exit,
    lines: Vec<String>,
}

/// Runs a program alone in a world.
fn alone(seed: u64, program: Program) -> Outcome<Ended> {
    Sim::new(Seed(seed)).run(|world| async move {
        let lines = Lines::default();
        let exit = world.wait(world.exec("job", lines.of(program))).await;
        Ended { exit, lines: lines.take() }
    })
}

/// Returns the lines of a program that must succeed.
#[track_caller]
fn output(program: Program) -> Vec<String> {
    let Ended { exit, lines } = alone(1, program).unwrap();
    assert!(exit.is_success(), "{exit}: {lines:#?}");
    lines
}
