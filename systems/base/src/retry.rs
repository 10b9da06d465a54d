//! How a client waits and retries: for a reply, between two messages, and in total.

use std::time::Duration;

use stormglass_sim::net::rpc::{self, Request};
use stormglass_sim::rand;
use stormglass_sim::time::{Instant, sleep};

/// A read that no server answered within the client's time limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("no server answered in time")]
pub struct Unanswered;

/// Exponential backoff. Each pause is drawn between half its limit and its limit, so that clients do not
/// retry in step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Backoff {
    /// The limit of the first pause. It doubles with each further one.
    pub first: Duration,
    /// The limit of the longest pause.
    pub most: Duration,
}

impl Backoff {
    /// Returns the longest possible pause after `tries` messages.
    pub fn limit(&self, tries: u32) -> Duration {
        let doublings = tries.saturating_sub(1).min(31);
        self.first.saturating_mul(1 << doublings).min(self.most)
    }

    /// Draws the pause after `tries` messages.
    pub fn draw(&self, tries: u32) -> Duration {
        let limit = self.limit(tries);
        let half = u64::try_from(limit.as_nanos() / 2).unwrap_or(u64::MAX);
        limit - Duration::from_nanos(if half == 0 { 0 } else { rand::below(half) })
    }
}

impl Default for Backoff {
    /// 100 ms, as the lab's page suggests, up to 1 s.
    fn default() -> Self {
        Backoff { first: Duration::from_millis(100), most: Duration::from_secs(1) }
    }
}

/// The time limits of a client's operations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retry {
    /// Time limit for the reply to one message.
    pub reply: Duration,
    /// Pause before the message is sent again.
    pub backoff: Backoff,
    /// Time limit for the whole operation; `None`: unlimited.
    pub patience: Option<Duration>,
}

impl Default for Retry {
    /// 500 ms for a reply, and no limit for the operation.
    fn default() -> Self {
        Retry { reply: Duration::from_millis(500), backoff: Backoff::default(), patience: None }
    }
}

/// The largest factor by which [`Tries::longer`] extends the time limit for a reply.
const MAX_EXTENSION: u32 = 32;

/// The messages of one operation, and the time left for it.
#[derive(Debug)]
#[doc(hidden)]
pub struct Tries {
    retry: Retry,
    made: u32,
    deadline: Option<Instant>,
}

impl Tries {
    /// Starts an operation. The time limit for a reply is capped at that of the operation; otherwise
    /// [`are_over`](Tries::are_over) could be true from the start.
    #[doc(hidden)]
    pub fn start(retry: Retry) -> Self {
        let reply = retry.patience.map_or(retry.reply, |patience| patience.min(retry.reply));
        let retry = Retry { reply, ..retry };
        Tries { retry, made: 0, deadline: retry.patience.map(|patience| Instant::now() + patience) }
    }

    /// Returns the time limit for the reply to a message sent at this moment.
    #[doc(hidden)]
    pub fn reply(&self) -> Duration {
        self.retry.reply.min(self.left())
    }

    /// Returns the time limit for a reply of unknown size or cost: it grows with each message that was not
    /// answered.
    #[doc(hidden)]
    pub fn longer(&self) -> Duration {
        (self.retry.reply * (self.made + 1).min(MAX_EXTENSION)).min(self.left())
    }

    /// Pauses before the next message. Returns `false` at once if the operation's time would end during the
    /// pause.
    #[doc(hidden)]
    pub async fn pause(&mut self) -> bool {
        self.made = self.made.saturating_add(1);
        let pause = self.retry.backoff.draw(self.made);
        if pause >= self.left() {
            return false;
        }
        sleep(pause).await;
        true
    }

    /// Returns whether too little time is left for another message: its reply would probably come too late,
    /// and leave the caller in doubt about its effect.
    #[doc(hidden)]
    pub fn are_over(&self) -> bool {
        self.left() < self.retry.reply / 4
    }

    /// Returns the time that is left for the operation.
    #[doc(hidden)]
    pub fn left(&self) -> Duration {
        let now = Instant::now();
        self.deadline.map_or(Duration::MAX, |end| if end > now { end - now } else { Duration::ZERO })
    }
}

/// Sends a request until it is answered. Before each further message `resend` may change the request.
///
/// # Errors
/// When the time limit of the operation ends ([`Retry::patience`]).
#[doc(hidden)]
pub async fn call<R: Request>(
    server: &str,
    mut request: R,
    retry: Retry,
    mut resend: impl FnMut(&mut R),
) -> Result<R::Reply, Unanswered> {
    let mut tries = Tries::start(retry);
    loop {
        if let Ok(reply) = rpc::call(server, &request, tries.reply()).await {
            return Ok(reply);
        }
        if !tries.pause().await {
            return Err(Unanswered);
        }
        resend(&mut request);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_a_limit() {
        let limits = [1, 2, 3, 4, 5, 6, 100].map(|tries| Backoff::default().limit(tries).as_millis());
        assert_eq!(limits, [100, 200, 400, 800, 1000, 1000, 1000]);
    }
}
