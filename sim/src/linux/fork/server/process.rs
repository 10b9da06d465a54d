//! The code of the fork server and of its forks.

use std::hint::black_box;
use std::io::{self, Write};
use std::mem::MaybeUninit;
use std::time::Duration;

use super::Link;
use super::channel::{AGAIN, Event, FORK, FORK_FOR_REUSE};
#[cfg(target_env = "gnu")]
use super::heap::Heap;
use super::snapshot::{Snapshot, Storage};
use crate::guard::ForkPurpose;
use crate::linux::fork::{self, processor_time, processor_time_of_children, progress};
use crate::linux::interpose::points::Search;
use crate::linux::interpose::trap;
use crate::linux::syscall::page_size;

/// The CPU time after which a fork is no longer reused. It is pinned to a CPU, which may have become a bad choice.
const LIFETIME: Duration = Duration::from_millis(500);

type Answer<'a> = &'a dyn Fn(&[u8]) -> Vec<u8>;

/// Makes a fork for each command, until the owner is gone.
pub(super) fn serve(
    link: &Link,
    attempt: u32,
    purpose: ForkPurpose,
    stack_size: usize,
    answer: Answer<'_>,
) -> ! {
    #[cfg(target_env = "gnu")]
    Heap::limit_arenas();
    if !fork::begin(attempt) {
        exit();
    }
    _ = link.socket.send_event(Event::Waits { cpu_time: Duration::ZERO });
    let next_command = || link.socket.command().unwrap_or_else(|_| exit());
    // Many owners never ask, so the rest waits until now.
    let mut command = next_command();
    match purpose {
        ForkPurpose::General => fork::prepare(Search::InThisProcess),
        ForkPurpose::Trials => fork::prepare_trials(),
        ForkPurpose::Threads(prepare_threads) => {
            fork::prepare(Search::OncePerProgram);
            prepare_threads();
        }
    }
    // SAFETY: this function never returns, so the page stays.
    unsafe { progress::use_state(link.page.state()) };
    // Without the trap, a run could change more than its memory unnoticed.
    let storage = Storage::reserve().filter(|_| trap::is_available());
    #[cfg(target_env = "gnu")]
    let heap = Heap::prepare(stack_size);
    #[cfg(not(target_env = "gnu"))]
    let _ = stack_size;
    // The loop must not allocate, or the addresses of a fork would depend on earlier ones.
    while !(matches!(command, FORK | FORK_FOR_REUSE) && fork_and_wait(link)) {
        command = next_command();
    }
    fork::end_with_parent();
    // Linux writes the number of the CPU into a thread's memory, so a snapshot is only valid on one.
    let is_pinned = fork::stay_on_one_processor();
    if let Some(storage) = storage.filter(|_| command == FORK_FOR_REUSE && is_pinned) {
        // This gap contains a page boundary. The stack is restored above it, and in use below it.
        let gap = MaybeUninit::<[u8; 64 << 10]>::uninit();
        let stack_limit = black_box(&gap).as_ptr().addr().next_multiple_of(page_size() as usize);
        reply_repeatedly(link, answer, storage, stack_limit);
    }
    #[cfg(target_env = "gnu")]
    heap.use_huge_pages();
    reply(link, answer);
    exit()
}

/// Returns true in the fork, and false in the server once the fork has ended.
fn fork_and_wait(link: &Link) -> bool {
    // SAFETY: the other threads of the server are spare ones, which sleep and hold no lock.
    let event = match unsafe { libc::fork() } {
        0 => return true,
        -1 => Event::Failed { errno: io::Error::last_os_error().raw_os_error().unwrap_or(libc::EAGAIN) },
        child => {
            link.page.state().set_fork(Some(child));
            let status = fork::end(child, true);
            link.page.state().set_fork(None);
            Event::Ended { status, cpu_time: processor_time() + processor_time_of_children() }
        }
    };
    // If the owner is gone, the next read fails.
    _ = link.socket.send_event(event);
    false
}

#[inline(never)]
fn reply_repeatedly(link: &Link, answer: Answer<'_>, storage: &mut Storage, stack_limit: usize) -> ! {
    // SAFETY: a new fork has one thread.
    let mut snapshot = unsafe { Snapshot::take(storage, stack_limit) };
    loop {
        reply(link, answer);
        let cpu_time = processor_time();
        let may_continue = cpu_time < LIFETIME && !link.page.state().forbids_reuse();
        // SAFETY: this frame is below the limit, and owns no memory. After a failure the fork exits.
        let continues = snapshot.as_mut().is_some_and(|it| may_continue && unsafe { it.restore() })
            && link.socket.send_event(Event::Waits { cpu_time }).is_ok()
            && link.socket.command().is_ok_and(|command| command == AGAIN);
        if !continues {
            exit();
        }
    }
}

#[inline(never)]
fn reply(link: &Link, answer: Answer<'_>) {
    let bytes = fork::encode(|| answer(&link.request.get().expect("the owner has written a request")));
    // The owner reports a missing reply.
    _ = link.reply.put(&bytes).and_then(|()| io::stdout().flush());
}

fn exit() -> ! {
    // SAFETY: ends this process without destructors, which belong to the owner.
    unsafe { libc::_exit(0) }
}
