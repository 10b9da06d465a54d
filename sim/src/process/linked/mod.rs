//! The part of an operating system that a process sees: threads, files, sockets, events.
//!
//! `calls/` defines the functions of libc that programs call. Their answers are in the other files:
//! [`thread`] makes threads take turns, [`waiting`] lets one wait for any future of the simulator, [`life`] starts
//! and ends processes, [`file`](self::file) is an open file of any kind.
#![expect(unsafe_code, reason = "threads share the state of a world, and calls of libc pass pointers")]

mod address;
mod calls;
mod disk;
mod environment;
mod epoll;
mod exit;
mod file;
mod futex;
mod hosted;
mod life;
mod names;
mod options;
mod pipe;
mod shared;
mod signals;
mod socket;
pub(super) mod space;
mod statics;
mod switch;
mod thread;
mod transfer;
mod turn;
mod waiting;

pub(super) use hosted::on_threads;
pub(super) use life::add_process;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::ffi::c_int;
use std::io;
use std::sync::{Arc, LazyLock, Once};

use tokio::runtime::Handle;

use crate::time::Instant;
use crate::{NodeId, guard};
use file::File;
use futex::Sleepers;
use shared::Shared;
use signals::Signals;
use socket::Socket;
use statics::{Initial, Statics};
use thread::Thread;

/// The first simulated file descriptor. Real ones are smaller.
const FIRST: c_int = 1 << 20;

/// The first tid, above all pids.
const FIRST_THREAD: libc::pid_t = 1 << 21;

/// The state of all processes of a world. A process of the operating system has at most one such world.
struct Kernel {
    /// The open files of all processes. Descriptors are never reused.
    files: RefCell<BTreeMap<c_int, Arc<File>>>,
    next_file: Cell<c_int>,
    /// The threads that processes have started, by their `pthread_t`.
    threads: RefCell<BTreeMap<libc::pthread_t, &'static Thread>>,
    /// The tid of the most recently started thread.
    last_thread: Cell<libc::pid_t>,
    sleepers: Sleepers,
    signals: Signals,
    /// When a busy-waiting thread was last delayed, and how many times in a row.
    looks: Cell<(Instant, u32)>,
    /// Why the last look-up of a name failed.
    unknown_name: RefCell<Option<String>>,
    /// The static variables with which processes start: those at the creation of the first one.
    initial_statics: OnceCell<Initial>,
    /// The static variables of each process.
    statics: RefCell<BTreeMap<NodeId, Arc<Shared<Statics>>>>,
    listings: calls::Listings,
    /// The key whose destructor ends the turns of a thread.
    last_key: libc::pthread_key_t,
    /// The tokio runtimes of ordinary nodes, by node and start.
    runtimes: RefCell<BTreeMap<(NodeId, u64), Handle>>,
}

/// The kernel. It is on the heap, because each process has its own static variables. It is created before the first
/// process, so that all have the same reference.
static KERNEL: LazyLock<&'static Shared<Kernel>> = LazyLock::new(|| {
    Box::leak(Box::new(Shared::new(Kernel {
        files: RefCell::default(),
        next_file: Cell::new(FIRST),
        threads: RefCell::default(),
        last_thread: Cell::new(FIRST_THREAD),
        sleepers: Sleepers::new(),
        signals: Signals::default(),
        looks: Cell::new((Instant(0), 0)),
        unknown_name: RefCell::default(),
        initial_statics: OnceCell::new(),
        statics: RefCell::default(),
        listings: RefCell::default(),
        last_key: thread::create_last_key(),
        runtimes: RefCell::default(),
    })))
});

/// Prepares this fork for processes. This is before their static variables are copied, so it leaves none that owns memory.
fn install() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        calls::install();
        LazyLock::force(&KERNEL);
        guard::refuse_files();
        exit::clean_up();
    });
}

impl Kernel {
    /// Assigns a descriptor to a file.
    fn open(&self, file: Arc<File>) -> c_int {
        let number = self.next_file.get();
        self.next_file.set(number + 1);
        self.files.borrow_mut().insert(number, file);
        number
    }

    /// Closes a descriptor. The file is closed with its last one.
    fn close(&self, number: c_int) -> io::Result<()> {
        let file = self.files.borrow_mut().remove(&number);
        file.map(drop).ok_or_else(|| io::Error::from_raw_os_error(libc::EBADF))
    }

    /// Closes the sockets and the files on disk of a node, whose process has ended.
    ///
    /// Its other files stay: code outside of the process may still wake a runtime that is gone.
    fn close_all(&self, node: NodeId) {
        let mut closed = Vec::new();
        self.files.borrow_mut().retain(|_, file| {
            let closes = file.node == node && (file.socket().is_some() || file.on_disk().is_some());
            if closes {
                closed.push(file.clone());
            }
            !closes
        });
        // Closing them uses the state of the world, so no borrow may be held. Threads that will never run again may still
        // refer to sockets.
        closed.iter().filter_map(|file| file.socket()).for_each(Socket::close);
        drop(closed);
        self.sleepers.forget(node);
    }
}

/// Returns the simulated file with this descriptor.
#[inline]
fn file(number: c_int) -> Option<Arc<File>> {
    if number < FIRST || !guard::is_fork() {
        return None;
    }
    KERNEL.files.borrow().get(&number).cloned()
}
