//! A queue from any number of tasks to one, all on the same thread.
//!
//! It is faster than tokio's channels because it needs no atomic operations. That matters, since every event of a
//! server passes through it.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use stormglass_sim::sync::oneshot;
use stormglass_sim::task::yield_now;

/// [`Receiver::receive`] lets other tasks run after this many items in a row. Otherwise a task with a long backlog
/// would have the thread to itself.
const IN_A_ROW: usize = 128;

struct State<T> {
    items: VecDeque<T>,
    capacity: usize,
    /// The receiver's waker, while it waits.
    waker: Option<Waker>,
    /// One channel for each task that waits in [`Sender::send_or_wait`]. The task goes on when its channel is dropped.
    held_back: Vec<oneshot::Sender<()>>,
    /// Whether the receiver is gone.
    is_closed: bool,
}

/// Creates the two ends of a mailbox. [`Sender::send`] ignores `capacity`. To respect it, check [`Sender::is_full`]
/// first or use [`Sender::send_or_wait`].
pub(super) fn mailbox<T>(capacity: usize) -> (Sender<T>, Receiver<T>) {
    let state =
        State { items: VecDeque::new(), capacity, waker: None, held_back: Vec::new(), is_closed: false };
    let state = Rc::new(RefCell::new(state));
    (Sender(state.clone()), Receiver { state, in_a_row: 0 })
}

pub(super) struct Sender<T>(Rc<RefCell<State<T>>>);

impl<T> Sender<T> {
    /// Appends an item, or drops it if the receiver is gone.
    pub(super) fn send(&self, item: T) {
        let mut state = self.0.borrow_mut();
        if state.is_closed {
            return;
        }
        state.items.push_back(item);
        state.waker.take().into_iter().for_each(Waker::wake);
    }

    /// Appends an item. If that exceeds the capacity, waits until the receiver has taken some items.
    pub(super) async fn send_or_wait(&self, item: T) {
        let was_full = self.is_full();
        self.send(item);
        if was_full {
            let (hold, released) = oneshot::channel();
            self.0.borrow_mut().held_back.push(hold);
            _ = released.await;
        }
    }

    pub(super) fn is_full(&self) -> bool {
        let state = self.0.borrow();
        state.items.len() >= state.capacity
    }

    pub(super) fn is_over_half_full(&self) -> bool {
        let state = self.0.borrow();
        state.items.len() * 2 > state.capacity
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        Sender(self.0.clone())
    }
}

/// The receiving end. When it is dropped, so are the items in the mailbox and all that are sent later.
pub(super) struct Receiver<T> {
    state: Rc<RefCell<State<T>>>,
    /// The items that [`receive`](Receiver::receive) has returned since it last waited.
    in_a_row: usize,
}

impl<T> Receiver<T> {
    /// Takes the oldest item, if there is one.
    pub(super) fn try_receive(&mut self) -> Option<T> {
        let mut state = self.state.borrow_mut();
        state.held_back.clear();
        state.items.pop_front()
    }

    /// Takes the oldest item. Waits for one, even if no sender is left.
    pub(super) async fn receive(&mut self) -> T {
        loop {
            if self.in_a_row == IN_A_ROW {
                yield_now().await;
            } else if let Some(item) = self.try_receive() {
                self.in_a_row += 1;
                return item;
            } else {
                poll_fn(|cx| self.poll_filled(cx)).await;
            }
            self.in_a_row = 0;
        }
    }

    /// Waits for an item, and moves the oldest ones, at most `limit`, into the empty `group`.
    pub(super) async fn receive_many(&mut self, group: &mut VecDeque<T>, limit: usize) {
        poll_fn(|cx| self.poll_filled(cx)).await;
        let State { items, held_back, .. } = &mut *self.state.borrow_mut();
        held_back.clear();
        if items.len() <= limit {
            std::mem::swap(items, group);
        } else {
            group.extend(items.drain(..limit));
        }
    }

    fn poll_filled(&self, cx: &mut Context<'_>) -> Poll<()> {
        let mut state = self.state.borrow_mut();
        if !state.items.is_empty() {
            return Poll::Ready(());
        }
        state.waker = Some(cx.waker().clone());
        Poll::Pending
    }
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        self.state.borrow_mut().is_closed = true;
        while self.try_receive().is_some() {}
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::FutureExt;
    use stormglass_sim::task::spawn;
    use stormglass_sim::time::sleep;
    use stormglass_sim::{Seed, Sim};

    use super::*;

    #[test]
    fn a_waiting_receiver_gets_the_items_in_order_and_in_groups() {
        let groups = Sim::new(Seed(1)).run(|_| async {
            let (sender, mut receiver) = mailbox(6);
            let receiving = spawn(async move {
                let mut groups = vec![vec![receiver.receive().await]];
                for _ in 0..2 {
                    let mut group = VecDeque::new();
                    receiver.receive_many(&mut group, 3).await;
                    groups.push(group.into());
                }
                groups
            });
            sleep(Duration::from_millis(1)).await;
            (1..=6).for_each(|item| sender.send(item));
            receiving.await.unwrap()
        });
        assert_eq!(groups.unwrap(), [vec![1], vec![2, 3, 4], vec![5, 6]]);
    }

    #[test]
    fn a_backlog_is_received_in_turns() {
        let (sender, mut receiver) = mailbox(1);
        (0..=IN_A_ROW).for_each(|item| sender.send(item));
        let at_once = std::iter::from_fn(|| receiver.receive().now_or_never()).count();
        assert_eq!(at_once, IN_A_ROW);
        let next = Sim::new(Seed(1)).run(|_| async move { receiver.receive().await });
        assert_eq!(next.unwrap(), IN_A_ROW);
    }

    #[test]
    fn a_sender_sees_how_full_the_mailbox_is() {
        let (sender, _receiver) = mailbox(4);
        let send = |item| {
            sender.send(item);
            (sender.is_over_half_full(), sender.is_full())
        };
        assert_eq!([1, 2, 3, 4].map(send), [(false, false), (false, false), (true, false), (true, true)]);
    }

    #[test]
    fn a_sender_beyond_the_capacity_waits_for_the_receiver() {
        let (sender, mut receiver) = mailbox(1);
        assert!(sender.send_or_wait(1).now_or_never().is_some());
        let mut sending = Box::pin(sender.send_or_wait(2));
        assert!(sending.as_mut().now_or_never().is_none());
        assert_eq!(receiver.try_receive(), Some(1));
        assert!(sending.now_or_never().is_some());
    }

    /// A caller whose event is dropped learns that the server has stopped.
    #[test]
    fn no_item_outlives_the_receiver() {
        let (item, (sender, receiver)) = (Rc::new(()), mailbox(1));
        sender.send(item.clone());
        drop(receiver);
        assert_eq!(Rc::strong_count(&item), 1, "an item that waited");
        sender.send(item.clone());
        assert_eq!(Rc::strong_count(&item), 1, "an item that came later");
    }
}
