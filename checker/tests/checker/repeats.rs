//! Compares the algorithms for repeated values with the search, on histories that are too long for brute force.

use super::cases::{Banks, CasRegisters, Case, Lists, Maps, PriorityQueues, Queues, Registers, Sets, Stacks};
use super::distinct::{Appends, DistinctMaps, DistinctQueues, DistinctStacks, DistinctSwaps};
use super::histories::{self, Rng};
use super::long::{Plan, Request, Server};
use super::oracle::is_witness;
use stormglass_checker::models::kv::Kv;
use stormglass_checker::{Budget, Fault, Verdict, check, decide, decide_directly};

const HISTORIES: u64 = 300;

fn agree<C: Case>() {
    let (mut rng, model, mut decided) = (Rng(148), C::model(), 0);
    for at in 0..HISTORIES {
        let history = histories::random::<C>(&mut rng, 6 + at % 9);
        let Some(found) = decide_directly(&model, &history, Fault::None) else { continue };
        assert_eq!(Some(found), decide(&model, &history, Budget::default(), Fault::None), "{history:#?}");
        if found && let Verdict::Linearizable { witness } = check(&model, &history, Budget::default()) {
            assert!(is_witness::<C>(&history, &witness), "{history:#?}");
        }
        decided += 1;
    }
    assert!(decided > 0, "{}", C::NAME);
}

#[test]
fn random_histories_agree_with_the_search() {
    agree::<Registers>();
    agree::<CasRegisters>();
    agree::<DistinctSwaps>();
    agree::<Maps>();
    agree::<DistinctMaps>();
    agree::<Appends>();
    agree::<Queues>();
    agree::<DistinctQueues>();
    agree::<Stacks>();
    agree::<DistinctStacks>();
    agree::<PriorityQueues>();
    agree::<Lists>();
    agree::<Sets>();
    agree::<Banks>();
}

/// One operation of a correct history is moved in time, which may make it wrong.
#[test]
fn texts_with_all_operations_agree_with_the_search() {
    let ordinary = ["get", "get", "get", "append", "append", "append", "put", "delete", "cas", "failed cas"];
    let specials: [fn(&Server) -> Request; 3] =
        [|it| ("append", it.old(2)), |it| ("put", it.old(2)), |_| ("put", String::new())];
    let (mut rng, mut verdicts) = (Rng(148), [0; 2]);
    for seed in 0..HISTORIES {
        let plan = Plan {
            seed,
            operations: 40,
            clients: 3,
            ordinary: &ordinary,
            at: 30,
            special: specials[seed as usize % 3],
        };
        let mut history = plan.generate::<Kv>().to_vec();
        history.iter_mut().filter(|_| rng.below(8) == 0).for_each(|it| it.returned = None);
        let moved = &mut history[rng.below(40) as usize];
        let later = rng.below(100);
        moved.call += later;
        moved.returned.iter_mut().for_each(|it| it.at += later);
        let Some(found) = decide_directly(&Kv::default(), &history, Fault::None) else { continue };
        assert_eq!(
            Some(found),
            decide(&Kv::default(), &history, Budget::default(), Fault::None),
            "seed {seed}"
        );
        verdicts[usize::from(found)] += 1;
    }
    assert!(verdicts.iter().all(|count| *count > HISTORIES / 20), "{verdicts:?}");
}
