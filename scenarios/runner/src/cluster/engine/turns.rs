//! Lets clients take turns while the servers recover: one asks at a time, at growing intervals, and the others rest.
//! More requests would only cost CPU time, since the first answer is all that such a wait needs.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use futures::channel::oneshot;
use stormglass_sim::time::timeout;

/// The interval between two turns is the time since they began, divided by this.
const GROWTH_DIVISOR: u32 = 4;

/// The longest time in which all clients have a turn. Perhaps only one of them can get an answer.
const MAX_ROUND: Duration = Duration::from_secs(6);

#[derive(Default)]
pub(super) struct Turns {
    /// The time from which the intervals grow, or `None` while clients need not take turns.
    since: Cell<Option<Duration>>,
    /// The time of the next turn that no client has taken.
    next: Cell<Duration>,
    /// Senders that are dropped to wake the resting clients.
    resting: RefCell<Vec<oneshot::Sender<()>>>,
}

impl Turns {
    pub(super) fn begin_at(&self, time: Duration) {
        self.since.set(Some(time));
    }

    /// Lets all clients continue at once.
    pub(super) fn end(&self) {
        self.since.take();
        self.next.take();
        self.resting.take();
    }

    /// Waits for the turn of one of the `clients`. Returns whether it had to rest.
    pub(super) async fn wait(&self, now: Duration, clients: usize) -> bool {
        let rest = self.take(now, clients) - now;
        if rest.is_zero() {
            return false;
        }
        let (sender, woken) = oneshot::channel();
        self.resting.borrow_mut().push(sender);
        _ = timeout(rest, woken).await;
        true
    }

    /// Reserves the next turn, and returns its time.
    fn take(&self, now: Duration, clients: usize) -> Duration {
        let Some(since) = self.since.get() else { return now };
        let turn = self.next.get().max(now);
        let interval = turn.saturating_sub(since) / GROWTH_DIVISOR;
        self.next.set(turn + interval.min(MAX_ROUND / clients.max(1) as u32));
        turn
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_become_rare_but_every_client_keeps_asking() {
        let (turns, pause) = (Turns::default(), Duration::from_millis(200));
        turns.begin_at(Duration::ZERO);
        let (mut latest, mut requests) = ([Duration::ZERO; 3], 0);
        while latest[0] < Duration::from_secs(60) {
            for at in &mut latest {
                let turn = turns.take(*at + pause, 3);
                assert!(turn - *at <= MAX_ROUND);
                *at = turn;
                requests += 1;
            }
        }
        assert!(requests < 60, "{requests}");
        turns.end();
        assert_eq!(turns.take(latest[0], 3), latest[0]);
    }
}
