//! Gets the stack traces of a Python program by sending it a signal that makes the interpreter
//! print them and exit, and parses that output.

use std::collections::BTreeSet;

use stormglass_checker::Sort;
use stormglass_sim::process::ThreadState;
use stormglass_sim::{NodeId, World, guard};

/// The environment variable that makes Python print the stacks of all threads at SIGABRT.
pub(crate) const FAULT_HANDLER: &str = "PYTHONFAULTHANDLER";

const SIGINT: i32 = 2;
const SIGABRT: i32 = 6;

/// The maximum number of stacks that are shown.
const MAX_STACKS: usize = 4;
/// The maximum number of frames that are shown per stack.
const MAX_FRAMES: usize = 8;

/// Whether SIGINT may be sent to get a traceback. It raises `KeyboardInterrupt`, so the program's
/// exception handlers run and may have side effects.
#[derive(Clone, Copy)]
pub(crate) enum Interrupt {
    Allowed,
    Forbidden,
}

/// Signals each Python process whose main thread is in `threads` to print its stack traces. Returns
/// the IDs of the processes that were signalled.
pub(crate) fn ask_for_stacks(
    world: World,
    node: NodeId,
    threads: &[ThreadState],
    interrupt: Interrupt,
) -> BTreeSet<i32> {
    let ask = |main: &&ThreadState| {
        let signals: &[i32] = match interrupt {
            Interrupt::Forbidden => &[SIGABRT],
            // Try SIGINT first if the process waits in an event loop. A suspended coroutine is on
            // no thread's stack, but it appears in the traceback when SIGINT makes asyncio cancel
            // it.
            _ if main.call.is_some_and(|call| call.starts_with("epoll_")) => &[SIGINT, SIGABRT],
            Interrupt::Allowed => &[SIGABRT, SIGINT],
        };
        signals.iter().any(|signal| world.call_handler(node, main.pid, *signal))
    };
    threads.iter().filter(|it| it.tid == it.pid && is_python(it)).filter(ask).map(|main| main.pid).collect()
}

fn is_python(thread: &ThreadState) -> bool {
    let is_interpreter = |frame: &super::Frame| frame.function.starts_with("_PyEval_");
    thread.name.starts_with("python") || guard::suspend(|| super::frames(thread)).iter().any(is_interpreter)
}

#[derive(PartialEq)]
struct Frame {
    /// The frame's location, formatted as `function (file.py:line)`.
    place: String,
    is_own: bool,
}

impl Frame {
    /// Parses a line of the form `File "PATH", line N in FUNCTION`, as `faulthandler` prints it.
    /// Also accepts a comma after `N`, as in an exception's traceback.
    fn parse(line: &str) -> Option<Frame> {
        let (path, rest) = line.trim_start().strip_prefix("File \"")?.split_once("\", line ")?;
        let (number, function) = rest.split_once(" in ")?;
        let file = path.rsplit('/').next()?;
        Some(Frame {
            place: format!("{function} ({file}:{})", number.trim_end_matches(',')),
            is_own: !["/lib/python", "/lib64/python", "<frozen "].iter().any(|part| path.contains(part)),
        })
    }
}

/// Returns the distinct stacks in a program's output, each with its innermost frame first.
fn stacks(output: &[String]) -> Vec<Vec<Frame>> {
    let mut stacks = Vec::new();
    for lines in output.chunk_by(|_, next| !next.contains("(most recent call ")) {
        let mut frames = Vec::from_iter(lines.iter().filter_map(|line| Frame::parse(line)));
        if lines[0].contains("call last") {
            frames.reverse();
        }
        if !frames.is_empty() && !stacks.contains(&frames) {
            stacks.push(frames);
        }
    }
    stacks.order_by_key(|frames| !frames.iter().any(|frame| frame.is_own));
    stacks
}

/// Describes the stacks that a program has printed. Each line of the result starts with `\n`.
pub(crate) fn describe(name: &str, output: &[String]) -> String {
    let mut text = String::new();
    for frames in stacks(output).iter().take(MAX_STACKS) {
        let own = frames.iter().position(|frame| frame.is_own).unwrap_or(0);
        if text.is_empty() {
            let place = &frames[own].place;
            text += &format!("\n{name} was in {place} when it was stopped to get its Python stack");
        }
        text += &format!("\n| thread of {name}, innermost call first:");
        // Show the program's own frames and at most two library frames: the innermost one, where
        // the thread waits, and the one that the program called.
        let shown = frames.iter().enumerate().filter(|(at, it)| it.is_own || *at == 0 || at + 1 == own);
        text.extend(shown.take(MAX_FRAMES).map(|(_, frame)| format!("\n|     {}", frame.place)));
    }
    text
}
