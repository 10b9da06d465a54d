//! The wakers by which the network reports events to a file.

use std::rc::{Rc, Weak};
use std::task::{RawWaker, RawWakerVTable, Waker};

use super::file::File;

struct Notifier {
    file: Weak<File>,
    events: u32,
}

/// The pointer of such a waker comes from `Rc::<Notifier>::into_raw`. Unlike that of `std::task::Wake`, this table has a fixed
/// address, by which [`is_notifier`] recognises it.
static VTABLE: RawWakerVTable = RawWakerVTable::new(clone, wake, wake_by_ref, release);

/// Returns a waker that calls [`File::notify`].
///
/// # Safety
/// Only the thread of the file's world and those of its linked processes may use or drop the result.
pub(super) unsafe fn new(file: Weak<File>, events: u32) -> Waker {
    let data = Rc::into_raw(Rc::new(Notifier { file, events }));
    // SAFETY: the pointer is what the table expects, and the threads that use it take turns.
    unsafe { Waker::new(data.cast(), &VTABLE) }
}

/// Returns whether a waker comes from [`new`].
pub(crate) fn is_notifier(waker: &Waker) -> bool {
    std::ptr::eq(waker.vtable(), &VTABLE)
}

unsafe fn clone(data: *const ()) -> RawWaker {
    // SAFETY: the waker that is cloned holds a reference.
    unsafe { Rc::increment_strong_count(data.cast::<Notifier>()) };
    RawWaker::new(data, &VTABLE)
}

unsafe fn wake(data: *const ()) {
    // SAFETY: the waker holds a reference, and is consumed.
    unsafe {
        wake_by_ref(data);
        release(data);
    }
}

unsafe fn wake_by_ref(data: *const ()) {
    // SAFETY: the waker holds a reference.
    let Notifier { file, events } = unsafe { &*data.cast::<Notifier>() };
    if let Some(file) = file.upgrade() {
        file.notify(*events);
    }
}

unsafe fn release(data: *const ()) {
    // SAFETY: the waker gives up its reference.
    unsafe { Rc::decrement_strong_count(data.cast::<Notifier>()) };
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::linux::kernel::file::{IN, Kind};

    #[test]
    fn the_last_clone_frees_the_notifier() {
        let file = File::new(Kind::Epoll(Default::default()), libc::O_RDWR);
        let before = Rc::weak_count(&file);
        let waker = file.notifier(IN);
        let copy = waker.clone();
        assert!(is_notifier(&copy) && !is_notifier(Waker::noop()));
        waker.wake_by_ref();
        waker.wake();
        assert_eq!(Rc::weak_count(&file), before + 1);
        drop(copy);
        assert_eq!(Rc::weak_count(&file), before);
    }
}
