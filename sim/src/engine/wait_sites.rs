//! Reads from a backtrace what code waits for, and at which line of the program.
//!
//! The backtrace is that of a blocked thread, or of the call in which a future has stored the waker of its task. Functions are
//! recognised by their paths and by their files, since an inlined one has only the latter.

use super::backtrace::{Frame, frames};

/// What can end a wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitKind {
    /// The release of a lock.
    Lock,
    /// A message or a notification from other code.
    Message,
    /// The end of a task or a thread.
    Join,
    /// Work for the runtime to which the thread belongs.
    Runtime,
    /// A socket, a timer, or something unknown.
    Other,
}

/// What code waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Primitive {
    pub(crate) kind: WaitKind,
    /// The words that follow "waits".
    pub(crate) text: &'static str,
}

/// Primitives, each with the parts of paths by which it is recognised.
type Table = [(&'static [&'static str], WaitKind, &'static str)];

const PRIMITIVES: &Table = &[
    (&["barrier"], WaitKind::Message, "at a barrier"),
    (&["mutex"], WaitKind::Lock, "for a mutex"),
    (&["rwlock"], WaitKind::Lock, "for a read-write lock"),
    (&["sync::once"], WaitKind::Lock, "for an initialisation"),
    (
        &["mpmc", "mpsc", "oneshot", "sync::broadcast", "sync::watch", "channel", "flume"],
        WaitKind::Message,
        "on a channel",
    ),
    (&["joininner", "pthread_join", "thread::scoped"], WaitKind::Join, "for the end of a thread"),
    (&["task::join"], WaitKind::Join, "for the end of a task"),
    (&["scheduled_io", "io::registration"], WaitKind::Other, "on a socket"),
    (&["time::sleep"], WaitKind::Other, "for a timer"),
];

/// The places at which the threads of runtimes are parked. For a future they are only callers.
const RUNTIMES: &Table = &[
    (&["blocking::pool::inner::run"], WaitKind::Runtime, "for work of tokio's blocking pool"),
    (&["multi_thread::park"], WaitKind::Runtime, "for work of its tokio runtime"),
    (&["process::parker"], WaitKind::Runtime, "in its async main function"),
    (&["runtime::park", "scheduler::current_thread"], WaitKind::Runtime, "in `block_on`"),
    (&["local_pool"], WaitKind::Other, "in `block_on`"),
];

/// The primitives of which others are built, so that they count only if no other is found.
const PARTS: &Table = &[
    (&["condvar"], WaitKind::Message, "for a condition variable"),
    (&["sync::notify"], WaitKind::Message, "for a notification"),
    (&["semaphore"], WaitKind::Message, "for a semaphore"),
];

/// Returns the modules of the calls inside of the program's innermost one, from the inside out.
pub(crate) fn modules(backtrace: &str) -> impl Iterator<Item = String> {
    let inner = frames(backtrace).take_while(|frame| !frame.is_of_user() || frame.is_of_dependency());
    inner.map(|frame| {
        let file = frame.source.rsplit_once("/src/").map_or("", |(_, file)| file);
        let dropped =
            frame.function.split_once("drop_in_place<").and_then(|(_, name)| name.split('<').next());
        let (path, package) = (dropped.unwrap_or(frame.path()), frame.package().unwrap_or_default());
        format!("{path} {package}::{}", file.replace('/', "::")).to_lowercase()
    })
}

fn find(backtrace: &str, tables: &[&Table]) -> Option<Primitive> {
    modules(backtrace).find_map(|module| {
        let mut rows = tables.iter().copied().flatten();
        let &(_, kind, text) = rows.find(|(names, ..)| names.iter().any(|name| module.contains(name)))?;
        Some(Primitive { kind, text })
    })
}

/// Returns what a blocked thread waits for.
pub(crate) fn of_thread(backtrace: &str) -> Option<Primitive> {
    find(backtrace, &[PRIMITIVES, RUNTIMES]).or_else(|| find(backtrace, &[PARTS]))
}

/// Returns what a future waits for, from the call that has cloned its waker.
pub(crate) fn of_future(backtrace: &str) -> Primitive {
    let known = find(backtrace, &[PRIMITIVES]).or_else(|| find(backtrace, &[PARTS]));
    known.unwrap_or(Primitive { kind: WaitKind::Message, text: "for another task" })
}

/// Where a program waits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    /// The function, with its line if that is known.
    pub(crate) text: String,
    /// The line, or else the function, in a form that is the same on all hosts.
    pub(crate) key: String,
}

/// Returns the innermost place outside of std, tokio and the like. If that is in a dependency, adds the user's line.
pub(crate) fn place(backtrace: &str) -> Option<Place> {
    let all: Vec<Frame<'_>> = frames(backtrace).filter(Frame::is_of_user).collect();
    let inner = all.first()?;
    // Without lines, only the change of the crate shows where a dependency ends.
    let own = all.iter().position(|frame| !frame.source.is_empty() && !frame.is_of_dependency());
    let own = own
        .or_else(|| all.iter().position(|frame| frame.source.is_empty() && frame.owner() != inner.owner()));
    let inner = inner.place();
    Some(match own.filter(|index| *index > 0).map(|index| all[index].place()) {
        Some(own) => Place {
            text: format!("{}, called from {}", inner.text, own.text),
            key: format!("{}, called from {}", inner.key, own.key),
        },
        None => inner,
    })
}

impl Frame<'_> {
    /// Returns the function without its type arguments.
    fn path(&self) -> &str {
        self.function.trim_start_matches(['<', '&']).split('<').next().unwrap_or_default()
    }

    /// Returns the crate in the function's path. Functions of C have none, and with line tables alone neither have those
    /// that are inlined.
    fn owner(&self) -> Option<&str> {
        self.path().split_once("::").map(|(owner, _)| owner)
    }

    /// Returns the package of a registry that has the source.
    fn package(&self) -> Option<&str> {
        let folder = self.source.split_once("/registry/src/")?.1.split('/').nth(1)?;
        Some(folder.split('.').next()?.rsplit_once('-')?.0)
    }

    /// Returns whether this is Rust code that uses primitives, and does not implement them or run the program.
    fn is_of_user(&self) -> bool {
        const RUNTIME: &str = "std core alloc test libc rustix nix tokio mio lock_api flume __rustc";
        const FAMILIES: [&str; 6] =
            ["stormglass_", "futures", "parking_lot", "crossbeam", "event_listener", "atomic_waker"];
        let is_runtime = |owner: &str| {
            let owner = owner.replace('-', "_");
            RUNTIME.split(' ').any(|name| name == owner)
                || FAMILIES.iter().any(|name| owner.starts_with(name))
                || owner.contains(' ')
        };
        (self.owner().is_some() || self.source.contains(".rs:"))
            && !self.is_in_runtime_source()
            && !self.owner().into_iter().chain(self.package()).any(is_runtime)
    }

    fn place(&self) -> Place {
        let function = self.function.replace("::{{closure}}", "").replace("::{{synthetic}}", "");
        let function = function.split("::{closure#").next().unwrap_or_default();
        let key = if self.source.is_empty() { function.to_owned() } else { self.describe() };
        let file = if self.is_of_dependency() { &key } else { self.source.trim_start_matches("./") };
        let text = match file {
            "" => function.to_owned(),
            file if function.starts_with('{') => file.to_owned(),
            file => format!("{function} ({file})"),
        };
        Place { text, key }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backtrace_tells_what_a_thread_waits_for_and_where() {
        let backtrace = "   0: stormglass_sim::linux::linked::thread::pause\n   1: syscall
           2: std::sys::sync::mutex::futex::Mutex::lock_contended\n at /rustc/abc/library/std/src/a.rs:1:2
           3: pool::Pool::get\n at /cargo/registry/src/index/pool-1.0.0/src/lib.rs:5:1
           4: bank::transfer::{{closure}}\n at ./tests/bank.rs:7:9\n   5: std::sync::mpmc::Receiver<T>::recv";
        assert_eq!(of_thread(backtrace).unwrap().text, "for a mutex");
        let Place { text, key } = place(backtrace).unwrap();
        assert_eq!(
            text,
            "pool::Pool::get (pool-1.0.0/src/lib.rs:5), called from bank::transfer (tests/bank.rs:7:9)"
        );
        assert_eq!(key, "pool-1.0.0/src/lib.rs:5, called from tests/bank.rs:7");
        assert_eq!((of_thread("disabled backtrace"), place("disabled backtrace")), (None, None));
    }

    #[test]
    fn inlined_functions_are_recognised_by_their_files() {
        let backtrace = "0: wait<a::B>\n at ./src/a.rs:1:1
            1: tokio::sync::batch_semaphore::Semaphore::poll_acquire
            2: {async_fn#0}<u8>\n at /cargo/registry/src/index/tokio-1.50.0/src/sync/rwlock.rs:1:1
            3: pay\n at ./tests/bank.rs:2:1";
        assert_eq!(of_future(backtrace).kind, WaitKind::Lock);
        assert_eq!(place(backtrace).unwrap().text, "pay (tests/bank.rs:2:1)");
    }

    #[test]
    fn without_debug_information_the_place_has_functions() {
        let backtrace =
            "0: tokio::sync::notify::Notified::poll_notified\n1: pool::Pool::get::{{closure}}\n2: pool::get
            3: bank::handle::{{closure}}::{{synthetic}}\n4: tokio::sync::mutex::Mutex<T>::lock";
        assert_eq!(of_future(backtrace).text, "for a notification");
        assert_eq!(place(backtrace).unwrap().key, "pool::Pool::get, called from bank::handle");
    }
}
