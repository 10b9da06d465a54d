//! The retransmission timer of a connection (RFC 6298, RFC 1122), with the lower bound of Linux.

use super::SECOND;

/// The retransmission timeout before the first round trip is measured.
pub(crate) const INITIAL: u64 = SECOND;
/// The least time by which the timeout exceeds the round trip (`TCP_RTO_MIN`).
const MIN_MARGIN: u64 = SECOND / 5;
const LONGEST: u64 = 60 * SECOND;
/// The time without progress after which a connection without options breaks.
const USER_TIMEOUT: u64 = 120 * SECOND;

#[derive(Debug)]
pub(crate) struct RetransmissionTimer {
    /// The smoothed round-trip time and its deviation.
    pub(crate) measured: Option<(u64, u64)>,
    /// The backoff exponent: how often the interval was doubled.
    pub(crate) backoff: u32,
    /// The time at which the timer was started, while it is running.
    started: Option<u64>,
    /// The time of the last progress.
    progress: u64,
    /// The time by which the timeout exceeds the smoothed round trip.
    margin: u64,
    /// The time without progress after which the connection breaks.
    pub(super) limit: u64,
}

impl RetransmissionTimer {
    pub(crate) const fn new() -> RetransmissionTimer {
        RetransmissionTimer {
            measured: None,
            backoff: 0,
            started: None,
            progress: 0,
            margin: MIN_MARGIN,
            limit: USER_TIMEOUT,
        }
    }

    /// Updates the interval with a measured round trip. `ends_round` is set for one sample of each flight of data.
    pub(crate) fn measure(&mut self, trip: u64, ends_round: bool) {
        let (smooth, deviation) = match self.measured {
            None => (trip, trip / 2),
            Some((smooth, deviation)) => {
                // One segment that was held up for seconds must not make the next loss cost as long, which it does not
                // on Linux. If the link stays slow, a few samples raise this bound.
                let trip = trip.min(2 * (smooth + self.margin));
                ((7 * smooth + trip) / 8, (3 * deviation + smooth.abs_diff(trip)) / 4)
            }
        };
        self.measured = Some((smooth, deviation));
        // Each acknowledgement is a sample, so one burst of them takes the deviation close to zero. As on Linux, the
        // margin therefore rises at once, but falls only once in a round trip.
        let wanted = (4 * deviation).max(MIN_MARGIN);
        if wanted >= self.margin {
            self.margin = wanted;
        } else if ends_round {
            self.margin -= (self.margin - wanted) / 4;
        }
    }

    pub(crate) fn interval(&self) -> u64 {
        let base = self.measured.map_or(INITIAL, |(smooth, _)| smooth + self.margin);
        // From any base, ten doublings exceed the longest interval.
        (base << self.backoff.min(10)).min(LONGEST)
    }

    /// Starts the timer unless it is running.
    pub(crate) fn start(&mut self, now: u64) {
        if self.started.is_none() {
            (self.started, self.progress) = (Some(now), now);
        }
    }

    pub(crate) fn stop(&mut self) {
        self.started = None;
    }

    pub(crate) fn is_running(&self) -> bool {
        self.started.is_some()
    }

    /// Records that the peer has answered.
    pub(crate) fn heard(&mut self, now: u64) {
        self.progress = now;
    }

    /// Records progress. `more` says whether further data is unacknowledged.
    pub(crate) fn acknowledged(&mut self, more: bool, now: u64) {
        self.backoff = 0;
        self.progress = now;
        self.started = more.then_some(now);
    }

    /// Returns the time at which the timer expires.
    pub(crate) fn deadline(&self) -> Option<u64> {
        self.started.map(|started| (started + self.interval()).min(self.progress + self.limit))
    }

    /// Handles the expiry: restarts the timer with twice the interval. Returns `false` if the connection must
    /// break.
    pub(crate) fn expire(&mut self, now: u64) -> bool {
        self.backoff += 1;
        self.started = Some(now);
        now < self.progress + self.limit
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_double_up_to_a_minute_and_the_connection_breaks_after_two() {
        let mut timer = RetransmissionTimer::new();
        timer.measure(0, true);
        timer.start(0);
        let mut tries = Vec::new();
        let end = loop {
            let now = timer.deadline().expect("runs");
            if !timer.expire(now) {
                break now;
            }
            tries.push(now / 100_000_000);
        };
        assert_eq!(tries, [2, 6, 14, 30, 62, 126, 254, 510, 1022]);
        assert_eq!(end, USER_TIMEOUT);
    }

    #[test]
    fn interval_follows_round_trips_and_progress_resets_the_doubling() {
        let mut timer = RetransmissionTimer::new();
        assert_eq!(timer.interval(), INITIAL);
        for _ in 0..100 {
            timer.measure(SECOND / 2, true);
        }
        assert_eq!(timer.interval() / 10_000_000, 70);
        timer.start(0);
        assert!(timer.expire(SECOND) && timer.interval() >= SECOND);
        timer.acknowledged(true, SECOND);
        assert_eq!(timer.deadline().expect("more is in flight") / 10_000_000, 170);
        timer.acknowledged(false, SECOND);
        assert_eq!(timer.deadline(), None);
    }
}
