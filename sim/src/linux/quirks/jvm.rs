//! Gives the JIT compiler threads of a JVM priority over the thread that wakes them.
//!
//! HotSpot compiles a hot loop in a background thread, and interprets it meanwhile. The simulator
//! mostly switches threads at system calls, so during a loop without calls the compiler would never
//! run, and the loop would stay slow. For the same reason, compiler threads are never stalled.

use std::time::Duration;

use crate::engine::with_world;

/// The names of HotSpot's compiler threads, which Linux cuts to 15 bytes.
const COMPILER_NAMES: [&[u8]; 2] = [b"C1 CompilerThre", b"C2 CompilerThre"];
const FIRST_PAUSE: Duration = Duration::from_micros(2);
const PAUSE_DOUBLINGS: u32 = 12;

/// Returns whether a thread with this name is a JIT compiler thread that gets priority.
pub(crate) fn has_priority(thread_name: &[u8]) -> bool {
    COMPILER_NAMES.iter().any(|name| thread_name.starts_with(name))
        && with_world(|world| world.executables.timing.jvm_workarounds)
}

/// Returns the back-off delays for a thread that waits for the JIT compiler threads to finish. They
/// add up to about 16 ms.
pub(crate) fn pauses() -> impl Iterator<Item = Duration> {
    (0..=PAUSE_DOUBLINGS).map(|doublings| FIRST_PAUSE * (1 << doublings))
}
