//! Keeps late destructors from changing the host. A node's values and thread-local variables may be
//! dropped after its simulated disk and network are gone, when their calls would reach the real
//! ones.

use std::cell::Cell;

use super::role::{self, ThreadRole};
use crate::NodeId;

/// The code that has created a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Owner {
    Node,
    Test,
}

impl Owner {
    pub(crate) fn of(node: NodeId) -> Owner {
        if node == NodeId::WORLD { Owner::Test } else { Owner::Node }
    }
}

thread_local! {
    static REFUSES_FILES: Cell<bool> = const { Cell::new(false) };
    /// The owner of the value that this thread is dropping.
    static DROPPED: Cell<Option<Owner>> = const { Cell::new(None) };

    // Thread-local variables are destroyed in the reverse order of their first use. These two are first used before and after
    // the world, so they enclose those of its code.
    static BEFORE_WORLD: Becomes = const { Becomes(ThreadRole::Outside) };
    static AFTER_WORLD: Becomes = const { Becomes(ThreadRole::Ended) };
}

/// Sets the role of its thread when dropped.
struct Becomes(ThreadRole);

impl Drop for Becomes {
    fn drop(&mut self) {
        role::replace(self.0);
    }
}

/// Forbids the next world on this thread to change the host. This covers its nodes and their
/// destructors, including those of thread-local variables, which run when the thread exits. The
/// [module](super) says what the test itself may do.
///
/// A node that tries to change a file is refused. The harness `stormglass` then gives nodes a disk instead: see
/// [`process::on_threads`](crate::process::on_threads).
pub fn refuse_files() {
    REFUSES_FILES.set(true);
    #[cfg(has_kernel)]
    crate::linux::interpose::trap::arm();
    _ = BEFORE_WORLD.try_with(|_| ());
}

/// Returns whether this thread is forbidden to change the host. This is true after
/// [`refuse_files`], and on the threads of linked processes.
pub(crate) fn is_guarded() -> bool {
    REFUSES_FILES.get()
}

/// Forbids the current thread to change the host. Called on threads that a world starts for a
/// process.
pub(crate) fn join_guarded_world() {
    REFUSES_FILES.set(true);
}

/// Records that the world of this thread has ended.
pub(crate) fn end_world() {
    if is_guarded() {
        _ = AFTER_WORLD.try_with(|_| ());
    }
}

/// Calls `drop` on behalf of `owner`, regardless of which node is running. If the owner is a node,
/// the destructors cannot change host files.
pub(crate) fn as_owner(owner: Owner, drop: impl FnOnce()) {
    struct Restored(Option<Owner>);
    impl Drop for Restored {
        fn drop(&mut self) {
            DROPPED.set(self.0);
        }
    }
    let _restored = Restored(DROPPED.replace(Some(owner)));
    // A thread of a process keeps its disk.
    if role::is_inside() { drop() } else { role::inside(drop) }
}

/// Returns the owner of the value that [`as_owner`] is dropping.
pub(crate) fn dropped() -> Option<Owner> {
    DROPPED.get()
}
