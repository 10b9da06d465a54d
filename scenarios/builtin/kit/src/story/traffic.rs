//! What a system sends when no client asks for anything, and how large its messages are.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::Stage;
use stormglass_sim::World;
use stormglass_sim::net::{Fate, Rule, Tally};
use stormglass_sim::time::sleep;

/// Waits for `settle`, in which unfinished work may end, then counts the messages that are sent in the next `watched`.
pub async fn idle_traffic(stage: &Stage, settle: Duration, watched: Duration) -> Tally {
    sleep(settle).await;
    let before = stage.world().counters().total();
    sleep(watched).await;
    let after = stage.world().counters().total();
    Tally {
        messages: after.messages - before.messages,
        bytes: after.bytes - before.bytes,
        delivered: after.delivered.saturating_sub(before.delivered),
    }
}

/// The size of the largest message of each type so far. A limit on the size of messages that is not kept makes no result wrong.
#[derive(Clone, Default)]
pub struct Sizes(Rc<RefCell<BTreeMap<String, usize>>>);

impl Sizes {
    /// Observes all messages from now on.
    pub fn observe(world: World) -> Sizes {
        let sizes = Sizes::default();
        let largest = sizes.0.clone();
        // A rule that selects no message.
        world.rule(Rule::new(Fate::Drop).matching(move |message| {
            let kind = format!("{}{}", message.kind, if message.reply { " reply" } else { "" });
            let mut largest = largest.borrow_mut();
            let known = largest.entry(kind).or_default();
            *known = message.payload.len().max(*known);
            false
        }));
        sizes
    }

    /// Checks that no message of this type was larger than `most` bytes.
    pub fn check(&self, stage: &Stage, kind: &str, most: usize) {
        let largest = self.0.borrow().get(kind).copied().unwrap_or_default();
        stage.claim(largest <= most, "messages keep the limit on their size", || {
            format!("a {kind} had {largest} bytes, and at most {most} are expected")
        });
    }
}
