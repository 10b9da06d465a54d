//! When a thread crashes or fails an assertion, records its stack in the trace, so that reports can show it.

use stormglass_harness::internal::show_stack;
use stormglass_sim::process::ThreadState;
use stormglass_sim::{NodeId, World, guard, trace};

use crate::stack::{self, Frame};

const MAX_FRAMES: usize = 8;

/// The native stack of these programs says nothing about the script that they run.
const INTERPRETERS: [&str; 8] = ["bash", "dash", "java", "node", "perl", "python", "ruby", "sh"];

/// Writes the frames of the program's own code, or without debug information all that have a public name.
pub(crate) fn trace_stack(thread: &ThreadState) {
    let program = thread.name.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');
    if !trace::is_written() || INTERPRETERS.contains(&program) {
        return;
    }
    let frames = guard::suspend(|| stack::frames(thread));
    let has_own = frames.iter().any(Frame::is_own);
    let is_telling = |frame: &&Frame| if has_own { frame.is_own() } else { !frame.function.starts_with('_') };
    let lines = Vec::from_iter(frames.iter().filter(is_telling).take(MAX_FRAMES).map(Frame::to_string));
    if !lines.is_empty() {
        show_stack(thread.tid, &lines);
    }
}

/// Writes the stacks of the threads that may be writing an assertion. The trace's system calls tell which one is.
pub(crate) fn trace_writers(world: World, node: NodeId) {
    if trace::is_written() && world.is_executable(node) {
        let writes = |thread: &&ThreadState| thread.call.is_some_and(|call| call.contains("write"));
        world.threads_of(node).iter().filter(writes).for_each(trace_stack);
    }
}
