//! Tests the shrinking of runs in which every change alters all that follows.

use std::cell::Cell;
use std::rc::Rc;

use futures::future::join_all;
use stormglass_sim::task::spawn;

use super::LocalCandidates;
use crate::campaign::Recipe;
use crate::diagnosis::shrink::{CandidateCost, search};
use crate::{Stage, Story};

/// Needs one of its 16 crashes. Without some of the others it fails only in two of five orders of its tasks.
async fn chaotic(stage: Stage) {
    let crashes: Vec<u64> = (0..16).filter(|_| stage.fault_enabled("crash")).collect();
    let random = Rc::new(Cell::new(crashes.iter().sum::<u64>()));
    let task = |number: u64| {
        let random = random.clone();
        spawn(async move {
            random.update(|hash| (hash ^ number).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29))
        })
    };
    join_all((0..600).map(task)).await;
    if crashes.len() == 16 || crashes.contains(&5) && random.get() % 5 < 2 {
        stage.fail("the sixth crash is survived", "");
    }
}

#[test]
fn continuations_remove_faults_that_only_change_the_random() {
    let faults = |seed| {
        let story = Story::new("test/chaotic", "it survives", chaotic);
        let mut candidates = LocalCandidates {
            left: 40,
            ..LocalCandidates::new(story, Recipe::of_seed("test/chaotic", seed, None))
        };
        let shrunk = search(&mut candidates, CandidateCost::High, &mut |_| {}).expect("it repeats");
        shrunk.after.faults()
    };
    let left: Vec<usize> = (0..6).map(faults).collect();
    assert!(left.iter().all(|faults| (1..=2).contains(faults)), "{left:?}");
}
