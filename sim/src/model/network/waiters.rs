//! Tasks that wait for an event.

use std::task::Waker;

/// The wakers of the tasks that wait for an event. There is usually one, which needs no allocation.
#[derive(Default, Debug)]
pub(crate) struct Waiters {
    first: Option<Waker>,
    others: Vec<Waker>,
}

impl Waiters {
    #[inline]
    pub(crate) fn add(&mut self, waker: &Waker) {
        match &self.first {
            None => self.first = Some(waker.clone()),
            Some(first) if first.will_wake(waker) => {}
            Some(_) => self.add_other(waker),
        }
    }

    #[cfg(has_kernel)]
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.first.is_none()
    }

    #[cold]
    fn add_other(&mut self, waker: &Waker) {
        if !self.others.iter().any(|other| other.will_wake(waker)) {
            self.others.push(waker.clone());
        }
    }

    /// Removes the wakers. Returns the only one; if there are several, they are moved to `out` instead. They are
    /// called while no borrow is held.
    #[inline(always)]
    pub(crate) fn take(&mut self, out: &mut Vec<Waker>) -> Option<Waker> {
        if !self.others.is_empty() {
            self.drain_into(out);
        }
        self.first.take()
    }

    /// Moves all wakers to `out`, to be called while no borrow is held.
    #[inline]
    pub(crate) fn drain_into(&mut self, out: &mut Vec<Waker>) {
        if let Some(first) = self.first.take() {
            out.push(first);
            if !self.others.is_empty() {
                out.append(&mut self.others);
            }
        }
    }
}
