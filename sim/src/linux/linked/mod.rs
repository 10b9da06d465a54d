//! Processes that are linked into the test: their threads, their static variables, and their way into the [kernel](crate::linux::kernel).
//!
//! [`thread`] makes threads take turns, [`waiting`] lets one wait for any future of the simulator, and [`life`] starts and ends
//! processes. [`entrance`] passes system calls to the kernel. [`points`] preempts threads, and
//! [`faults`] reports threads that abort.
//! `calls/` has the functions of libc that do more than one of those.
#![expect(unsafe_code, reason = "threads share the state of a world, and calls of libc pass pointers")]

#[cfg_attr(target_arch = "aarch64", path = "../arch/aarch64/linked/mod.rs")]
#[cfg_attr(target_arch = "x86_64", path = "../arch/x86_64/linked/mod.rs")]
mod arch;
mod blocks;
mod calls;
pub(crate) mod deadlock;
mod entrance;
mod environment;
mod exit;
pub(crate) mod faults;
mod hosted;
mod life;
mod memory;
mod names;
mod parked;
mod place;
mod points;
mod retained;
pub(crate) mod space;
mod spare;
mod statics;
mod swap;
mod switch;
mod thread;
mod turn;
mod waiting;

pub use crate::linux::interpose::points::point;
pub(crate) use hosted::on_threads;
pub(crate) use life::add_process;
pub use thread::dismiss_threads;
pub(crate) use thread::stacks;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::{LazyLock, Once};

use crate::linux::kernel::{self, Kernel, Shared};
use crate::{NodeId, guard};
use life::Running;
use statics::{InPlace, Initial};
use thread::Thread;

/// The state of all linked processes of a world. A process of the operating system has at most one such world.
struct Linked {
    kernel: Kernel,
    /// The latest process of each node.
    processes: RefCell<BTreeMap<NodeId, Rc<Running>>>,
    threads: RefCell<BTreeMap<libc::pthread_t, &'static Thread>>,
    /// The threads that are no spare ones, including those that have not had a turn yet.
    real_threads: RefCell<Vec<&'static Thread>>,
    preemption: points::Preemption,
    parked: parked::Parked,
    retained: retained::Retained,
    /// Why the program has no preemption points.
    missing_points: Cell<Option<&'static str>>,
    /// Why the last look-up of a name failed.
    unknown_name: RefCell<Option<String>>,
    /// The static variables with which processes start: those at the creation of the first one.
    initial_statics: OnceCell<Initial>,
    statics_in_place: InPlace,
    listings: calls::Listings,
    /// The key whose destructor ends the turns of a thread.
    last_key: libc::pthread_key_t,
}

/// It is on the heap, because each process has its own static variables. It is created before the first process, so that all
/// have the same reference.
static LINKED: LazyLock<&'static Shared<Linked>> = LazyLock::new(|| {
    let state = Linked {
        kernel: Kernel::default(),
        processes: RefCell::default(),
        threads: RefCell::default(),
        real_threads: RefCell::default(),
        preemption: points::Preemption::default(),
        parked: parked::Parked::default(),
        retained: retained::Retained::new(),
        missing_points: Cell::new(None),
        unknown_name: RefCell::default(),
        initial_statics: OnceCell::new(),
        statics_in_place: InPlace::default(),
        listings: RefCell::default(),
        last_key: thread::create_last_key(),
    };
    // SAFETY: a fork has one world with processes, and only its threads come here.
    Box::leak(Box::new(unsafe { Shared::new(state) }))
});

/// Prepares a fork server, so that its runs with processes can reuse a fork.
pub fn prepare_fork_server() {
    // A run repeats this attempt if it has failed, and reports why.
    _ = crate::linux::interpose::points::install();
    spare::prepare();
}

/// Prepares this fork for processes. This is before their static variables are copied, so it leaves none that owns memory.
fn install() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        LazyLock::force(&LINKED);
        guard::unguarded(kernel::raise_file_limit);
        entrance::install();
        guard::unguarded(crate::engine::trace::logs::begin_on_world_thread);
        guard::unguarded(points::install);
        guard::unguarded(parked::install);
        guard::refuse_files();
        exit::clean_up();
        crate::linux::interpose::signal_stack::enlarge();
        faults::install();
    });
}
