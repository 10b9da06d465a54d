//! Takes a thread out of the table of a version of `parking_lot_core` that the simulator is not linked with.
//!
//! The table is found by its symbol. Its layout is private, so nothing is written unless the thread is found where version
//! 0.10 keeps it.

use super::thread_data::{ThreadData, is_mapped};
use crate::linux::fork::executable::variables;
use crate::linux::linked::arch::load;

const WORD: usize = size_of::<usize>();
const BUCKET_SIZE: usize = 64;

/// The start of a bucket: a queue of threads under a lock.
#[repr(C)]
struct Bucket {
    lock: usize,
    first: usize,
    last: usize,
}

/// Unparks a thread as if its lock had been released, with the statics of its process in place.
///
/// # Safety
/// The thread must be parked, and no other thread may run.
pub(super) unsafe fn unpark(thread: ThreadData) {
    for variable in variables().iter().filter(|it| it.name == "parking_lot_core::parking_lot::HASHTABLE") {
        // SAFETY: the variable is null or points to a table, which begins with the address and the number of its buckets.
        let (start, count) = unsafe {
            let table = load(variable.memory.start);
            if table == 0 { (0, 0) } else { (load(table), load(table + WORD)) }
        };
        if !start.is_multiple_of(BUCKET_SIZE) || !is_address(start) || !count.is_power_of_two() {
            continue;
        }
        for bucket in (start..start + count * BUCKET_SIZE).step_by(BUCKET_SIZE) {
            // SAFETY: a bucket of the table, whose memory no other thread uses. Its queue has only parked threads.
            if unsafe { remove(&mut *(bucket as *mut Bucket), thread) } {
                // SAFETY: the thread is parked, and in no queue.
                return unsafe { thread.mark_unparked() };
            }
        }
    }
}

/// Returns whether the thread was in the bucket.
///
/// # Safety
/// The memory must be that of a bucket in some version.
unsafe fn remove(bucket: &mut Bucket, thread: ThreadData) -> bool {
    // Following a word that is no pointer would fault, and version 0.9 has a time among these.
    if bucket.lock != 0 || ![bucket.first, bucket.last].into_iter().all(is_address) {
        return false;
    }
    let (mut link, mut previous) = (&raw mut bucket.first, 0);
    // SAFETY: each link is the start of the queue, or belongs to a thread in it.
    unsafe {
        while *link != thread.address() {
            if !is_address(*link) {
                return false;
            }
            previous = *link;
            link = ThreadData::next_of(previous);
        }
        *link = *ThreadData::next_of(thread.address());
    }
    if bucket.last == thread.address() {
        bucket.last = previous;
    }
    true
}

fn is_address(word: usize) -> bool {
    word != 0 && word.is_multiple_of(WORD) && is_mapped(word)
}
