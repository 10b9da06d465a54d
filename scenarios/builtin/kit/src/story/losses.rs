//! What one lost or repeated message costs. A request that is not sent again in time, or again and again, makes no result wrong.

use std::time::Duration;

use stormglass_harness::Stage;
use stormglass_sim::World;
use stormglass_sim::net::{Fate, Rule};

/// What an operation costs in addition if one of its messages is lost.
#[derive(Clone, Copy)]
pub struct Loss {
    /// The time: a timeout, a pause, and another attempt.
    pub time: Duration,
    /// The messages: those of another attempt, and what is sent meanwhile in any case.
    pub messages: u64,
}

/// The number of faults in a run.
const FAULTS: usize = 3;

/// Executes an operation without a fault, and then with a few: the first message of a type is lost, or arrives twice. The types are
/// drawn from those that the operation has sent. A fault costs at most `loss` more.
pub async fn check_losses(stage: &Stage, name: &str, loss: Loss, mut operation: impl AsyncFnMut()) {
    let world = stage.world();
    // What is done only once: clients look for the leader, and open their session.
    operation().await;
    let before = world.counters().kinds;
    let (usual_time, usual_messages) = measure(world, &mut operation).await;
    let mut kinds = world.counters().kinds;
    kinds.retain(|kind, tally| tally.messages > before.get(kind).map_or(0, |before| before.messages));

    let faults = kinds.keys().flat_map(|kind| [(kind, Fate::Drop), (kind, Fate::Duplicate(1))]);
    let mut faults: Vec<_> = faults.collect();
    world.stream("losses").shuffle(&mut faults);
    for (kind, fate) in faults.into_iter().take(FAULTS) {
        if !stage.fault_enabled("message") {
            continue;
        }
        let rule = world.rule(Rule::new(fate).kind(kind.as_str()).first(1));
        let (time, messages) = measure(world, &mut operation).await;
        world.remove_rule(rule);
        let (most_time, most_messages) = (usual_time + loss.time, usual_messages + loss.messages);
        let is_cheap = time <= most_time && messages <= most_messages;
        stage.claim(is_cheap, &format!("a lost or repeated message delays {name} only for a moment"), || {
            format!(
                "after {fate:?} of a {kind}, it took {time:?} and {messages} messages, instead of {usual_time:?} and \
                 {usual_messages}; at most {most_time:?} and {most_messages} are expected"
            )
        });
    }
}

/// Returns the duration of an operation, and the number of messages sent meanwhile.
async fn measure(world: World, operation: &mut impl AsyncFnMut()) -> (Duration, u64) {
    let (start, sent) = (world.now(), world.counters().total().messages);
    operation().await;
    (world.now() - start, world.counters().total().messages - sent)
}
