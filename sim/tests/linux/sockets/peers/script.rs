//! Draws what two peers do on one connection.
//!
//! The host's loopback has no delay, so a script must not have a result that only a delay can bring about. For example,
//! a second send to a closed peer fails on loopback, but succeeds while the reset is in flight.

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

const ROUNDS: usize = 6;
/// The most rounds in which both peers act. Each doubles the number of runs on the host.
const MAX_CROSSINGS: usize = 2;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Call {
    Send(usize),
    /// Receives until there is nothing left, the stream has ended, or there is an error.
    Receive,
    ShutWrite,
    Close,
    /// Receives and then closes, which therefore sends no reset.
    Finish,
    ShutRead,
    ShutBoth,
    /// Closes with a linger time of zero.
    Abort,
    /// Polls, and asks for the peer's address.
    Poll,
    TakeError,
}

use Call::*;

/// The calls that native nodes have too.
const NATIVE: &[Call] = &[Send(1), Send(100), Send(3000), Send(3000), Receive, ShutWrite, Close, Finish];
const SOCKETS_ONLY: &[Call] = &[Send(100), ShutRead, ShutBoth, Abort];

impl Call {
    fn closes(self) -> bool {
        matches!(self, Close | Finish | Abort)
    }

    fn shuts_down(self) -> bool {
        matches!(self, ShutRead | ShutWrite | ShutBoth)
    }
}

/// The calls of the client and of the server. They do not wait between these, and all segments arrive before the
/// next step begins.
pub(super) type Step = [Vec<Call>; 2];

#[derive(Debug)]
pub(super) struct Script {
    pub(super) steps: Vec<Step>,
    /// Whether native nodes can run it.
    pub(super) is_native: bool,
}

struct Draws {
    random: ChaCha8Rng,
    calls: Vec<Call>,
    /// For each peer, whether it may answer data with a reset.
    may_reset: [bool; 2],
}

impl Draws {
    fn below(&mut self, end: usize) -> usize {
        self.random.next_u32() as usize % end
    }

    fn call(&mut self) -> Call {
        let index = self.below(self.calls.len());
        self.calls[index]
    }

    /// Draws up to three calls of one peer. A later one must not depend on the answer to an earlier one.
    fn burst(&mut self) -> Step {
        let actor = self.below(2);
        let length = if self.may_reset[1 - actor] { 1 } else { 1 + self.below(3) };
        let mut step = Step::default();
        while step[actor].len() < length {
            let call = self.call();
            step[actor].push(call);
            if call.closes() || call.shuts_down() {
                break;
            }
        }
        step
    }

    /// Draws one call for each peer, whose segments cross.
    fn crossing(&mut self) -> Step {
        let calls = [self.call(), self.call()];
        // A reset that crosses a FIN finds its socket in LAST-ACK, which takes no time on loopback.
        let sends_fin = |call: Call| matches!(call, ShutWrite | ShutBoth);
        let has_fin = calls.into_iter().any(sends_fin);
        calls.map(|call| vec![if has_fin && call.closes() { Finish } else { call }])
    }

    fn observation(&mut self, is_native: bool) -> Vec<Call> {
        let choices: &[&[Call]] =
            if is_native { &[&[], &[Receive]] } else { &[&[Poll], &[Poll, Receive], &[Poll, TakeError]] };
        choices[self.below(choices.len())].to_vec()
    }
}

impl Script {
    pub(super) fn draw(seed: u64) -> Script {
        let is_native = seed.is_multiple_of(3);
        let calls = if is_native { NATIVE.to_vec() } else { [NATIVE, SOCKETS_ONLY].concat() };
        let mut draws = Draws { random: ChaCha8Rng::seed_from_u64(seed), calls, may_reset: [false; 2] };
        let mut steps = Vec::new();
        let mut crossings = 0;
        for _ in 0..ROUNDS {
            let crosses = crossings < MAX_CROSSINGS && draws.below(3) == 0;
            crossings += usize::from(crosses);
            let step = if crosses { draws.crossing() } else { draws.burst() };
            for (may_reset, calls) in draws.may_reset.iter_mut().zip(&step) {
                *may_reset |= calls.iter().any(|call| call.closes() || matches!(call, ShutRead | ShutBoth));
            }
            steps.push(step);
            steps.push([draws.observation(is_native), draws.observation(is_native)]);
        }
        Script { steps, is_native }
    }
}

/// Returns whether the order of the two peers can matter in a step.
pub(super) fn is_crossing(index: usize, step: &Step) -> bool {
    index.is_multiple_of(2) && step.iter().all(|calls| !calls.is_empty())
}
