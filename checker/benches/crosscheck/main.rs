//! Compares the checker with brute force, on all small histories and on random larger ones.
//!
//! ```text
//! crosscheck HISTORIES SEED OPERATIONS SMALL [MODEL]
//!     HISTORIES   the number of random histories, for all models together
//!     OPERATIONS  the greatest number of operations of a random history
//!     SMALL       `all` for all small histories, too, else `none`
//!     MODEL       compares only models whose name contains this text, and plants no faults
//! ```
//!
//! Brute force tries every order and shares no code with the checker. For every model, it is compared with
//! the search, the polynomial algorithms where they decide, the linearizations and the counterexamples. Half
//! of the random histories seldom repeat a change, as the polynomial algorithms require. Then each fault that
//! can be planted must be noticed, except `NumbersUsedAgain`, which has its own test, since only one in a
//! hundred thousand of these histories shows it.
//!
//! The model `transactions` has histories of up to eight transactions, most with repeated values, at every
//! isolation level. None may be undecided.

#[path = "../../tests/checker/cases/mod.rs"]
mod cases;
#[path = "../../tests/checker/distinct.rs"]
mod distinct;
#[path = "../../tests/checker/histories.rs"]
mod histories;
#[path = "../../tests/checker/many.rs"]
mod many;
#[path = "../../tests/checker/oracle.rs"]
mod oracle;
mod transactions;

use cases::{
    Banks, CasRegisters, Case, Counters, LabMaps, Lists, Locks, Maps, PriorityQueues, Queues, Registers,
    Sets, Stacks, VersionedMaps,
};
use distinct::{
    Appends, DistinctMaps, DistinctQueues, DistinctRegisters, DistinctStacks, DistinctSwaps, Versions,
};
use many::{DistinctLists, DistinctPriorities, EvenCounters, GrowingSets, ManyElements, ManyOwners};
use oracle::{OperationOf, forget_all_but, is_witness, linearizable};
use std::process::ExitCode;
use stormglass_checker::{Budget, Fault, Verdict, check_detailed, decide, decide_directly};

/// The results of the comparisons of a model.
#[derive(Default)]
struct Tally {
    right: u64,
    wrong: u64,
    /// The number of histories that a polynomial algorithm decided.
    directly: u64,
}

impl Tally {
    fn compare<C: Case>(&mut self, history: &[OperationOf<C>]) -> Result<(), String> {
        let model = C::model();
        let expected = linearizable::<C>(history);
        let differs =
            |what: &str| Err(format!("{}: {what}; brute force says {expected}\n{history:#?}", C::NAME));
        let searched = decide(&model, history, Budget::default(), Fault::None);
        if searched != Some(expected) {
            return differs(&format!("the search says {searched:?}"));
        }
        let direct = decide_directly(&model, history, Fault::None);
        if direct.is_some_and(|direct| direct != expected) {
            return differs(&format!("the polynomial algorithm says {direct:?}"));
        }
        let judgement = check_detailed(&model, history, Budget::default());
        let holds = match &judgement.verdict {
            Verdict::Linearizable { witness } => expected && is_witness::<C>(history, witness),
            Verdict::NotLinearizable(found) => {
                !expected && !linearizable::<C>(&forget_all_but::<C>(history, &found.operations))
            }
            Verdict::Undecided { .. } => false,
        };
        if !holds {
            return differs(&format!("the evidence is wrong: {judgement:#?}"));
        }
        self.directly += u64::from(direct.is_some());
        *(if expected { &mut self.right } else { &mut self.wrong }) += 1;
        Ok(())
    }

    fn print<C: Case>(&self, what: &str) {
        let Self { right, wrong, directly } = self;
        println!("{:<32} {what:<10} {right:>9} right {wrong:>9} wrong {directly:>9} without search", C::NAME);
    }
}

fn small<C: Case>(size: usize, times: u64) -> Result<u64, String> {
    let mut tally = Tally::default();
    let mut outcome = Ok(());
    histories::all::<C>(size, times, |history| {
        if outcome.is_ok() {
            outcome = tally.compare::<C>(history);
        }
    });
    outcome?;
    tally.print::<C>(&format!("all of {size}"));
    Ok(tally.right + tally.wrong)
}

fn random<C: Case>(seed: u64, count: u64, most: u64) -> Result<u64, String> {
    let mut rng = histories::Rng(seed);
    let mut tally = Tally::default();
    for at in 0..count {
        let draw = if at % 2 == 0 { histories::distinct::<C> } else { histories::random::<C> };
        let history = draw(&mut rng, 3 + at / 2 % (most - 2));
        tally.compare::<C>(&history)?;
    }
    tally.print::<C>("random");
    Ok(tally.right + tally.wrong)
}

/// The comparisons of a model.
struct Row {
    name: &'static str,
    small: fn() -> Result<u64, String>,
    random: fn(u64, u64, u64) -> Result<u64, String>,
}

fn row<C: Case, const SIZE: usize, const TIMES: u64>() -> Row {
    Row {
        name: C::NAME,
        small: || Ok(small::<C>(1, TIMES)? + small::<C>(2, TIMES)? + small::<C>(SIZE, TIMES)?),
        random: random::<C>,
    }
}

fn rows() -> Vec<Row> {
    vec![
        row::<Registers, 3, 4>(),
        row::<CasRegisters, 3, 3>(),
        row::<Maps, 3, 3>(),
        row::<LabMaps, 3, 2>(),
        row::<VersionedMaps, 3, 3>(),
        row::<Lists, 3, 3>(),
        row::<Sets, 3, 3>(),
        row::<Counters, 3, 3>(),
        row::<Queues, 3, 3>(),
        row::<Stacks, 3, 3>(),
        row::<PriorityQueues, 3, 3>(),
        row::<Locks, 3, 3>(),
        row::<Banks, 3, 2>(),
        row::<DistinctRegisters, 3, 2>(),
        row::<DistinctSwaps, 3, 2>(),
        row::<Appends, 3, 2>(),
        row::<DistinctMaps, 3, 2>(),
        row::<Versions, 3, 2>(),
        row::<DistinctQueues, 3, 2>(),
        row::<DistinctStacks, 3, 2>(),
        row::<ManyOwners, 3, 2>(),
        row::<ManyElements, 3, 2>(),
        row::<GrowingSets, 3, 2>(),
        row::<EvenCounters, 3, 2>(),
        row::<DistinctPriorities, 3, 2>(),
        row::<DistinctLists, 3, 2>(),
        Row { name: transactions::NAME, small: || Ok(0), random: transactions::random },
    ]
}

/// Returns whether brute force notices a planted fault within a few thousand histories.
fn noticed<C: Case>(fault: Fault) -> bool {
    let mut rng = histories::Rng(6);
    (0..5000).any(|at| {
        let draw = if at % 2 == 0 { histories::distinct::<C> } else { histories::random::<C> };
        let history = draw(&mut rng, 4 + at % 4);
        let expected = linearizable::<C>(&history);
        let direct = decide_directly(&C::model(), &history, fault);
        decide(&C::model(), &history, Budget::default(), fault) != Some(expected)
            || direct.is_some_and(|direct| direct != expected)
    })
}

type Notices = fn(Fault) -> bool;

/// Each fault with a case that must notice it.
const FAULTS: [(Fault, Notices); 37] = [
    (Fault::UnknownTakenAsFailed, noticed::<Maps>),
    (Fault::UnknownTakenAsDone, noticed::<Maps>),
    (Fault::PendingDropped, noticed::<Maps>),
    (Fault::SplitsByClient, noticed::<Maps>),
    (Fault::OpenIntervals, noticed::<Maps>),
    (Fault::GreedyWherever, noticed::<CasRegisters>),
    (Fault::MemoWithoutState, noticed::<Maps>),
    (Fault::DominationReversed, noticed::<Counters>),
    (Fault::CutsAmongConcurrent, noticed::<Maps>),
    (Fault::EquivalentsBeforeTheirCall, noticed::<Registers>),
    (Fault::UnknownMakesNothing, noticed::<Registers>),
    (Fault::OptimismBelieved, noticed::<CasRegisters>),
    (Fault::BackwardZonesIgnored, noticed::<DistinctRegisters>),
    (Fault::LevelsUnordered, noticed::<DistinctRegisters>),
    (Fault::SwapsUnlinked, noticed::<DistinctSwaps>),
    (Fault::FailedSwapsAnywhere, noticed::<DistinctSwaps>),
    (Fault::UnseenAppendsDropped, noticed::<Appends>),
    (Fault::FailedPutsOnlyAbove, noticed::<Versions>),
    (Fault::ListsUnordered, noticed::<DistinctLists>),
    (Fault::QueueUnordered, noticed::<DistinctQueues>),
    (Fault::EmptyWherever, noticed::<DistinctQueues>),
    (Fault::StackUnordered, noticed::<DistinctStacks>),
    (Fault::LocksFreeThemselves, noticed::<ManyOwners>),
    (Fault::CountsUnordered, noticed::<EvenCounters>),
    (Fault::ReadsUnordered, noticed::<GrowingSets>),
    (Fault::ElementsComeAndGo, noticed::<ManyElements>),
    (Fault::WorseFirst, noticed::<DistinctPriorities>),
    (Fault::UnknownMakesNothing, noticed::<Banks>),
    (Fault::RepliesAtTheirCall, noticed::<Registers>),
    (Fault::RepliesAtTheirCall, noticed::<LabMaps>),
    (Fault::RepliesAtTheirCall, noticed::<Lists>),
    (Fault::RepliesAtTheirCall, noticed::<Queues>),
    (Fault::RepliesAtTheirCall, noticed::<PriorityQueues>),
    (Fault::RepliesAtTheirCall, noticed::<Sets>),
    (Fault::RepliesAtTheirReturn, noticed::<Registers>),
    (Fault::RepliesAtTheirReturn, noticed::<Lists>),
    (Fault::RepliesAtTheirReturn, noticed::<Sets>),
];

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).filter(|argument| argument != "--bench").collect();
    match run(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &[String]) -> Result<(), String> {
    let [histories, seed, operations, small, only @ ..] = arguments else {
        return Err("expected HISTORIES SEED OPERATIONS SMALL [MODEL]".to_owned());
    };
    let number = |text: &String| text.parse::<u64>().map_err(|error| format!("{text:?}: {error}"));
    let (histories, seed, operations) = (number(histories)?, number(seed)?, number(operations)?);
    let only = only.first();
    let is_asked = |row: &Row| only.is_none_or(|only| row.name.contains(&**only));
    let rows: Vec<Row> = rows().into_iter().filter(is_asked).collect();
    if rows.is_empty() {
        return Err(format!("no model has the text {only:?} in its name"));
    }
    let mut compared = 0;
    if small == "all" {
        for row in &rows {
            compared += (row.small)()?;
        }
    }
    let each = histories.div_ceil(rows.len() as u64);
    for (at, row) in rows.iter().enumerate() {
        compared += (row.random)(seed.wrapping_mul(1_000_003).wrapping_add(at as u64), each, operations)?;
    }
    println!("{compared} histories, no disagreement");
    if only.is_none() {
        for (fault, notices) in FAULTS {
            if !notices(fault) {
                return Err(format!("{fault:?} went unnoticed"));
            }
        }
        println!("{} planted faults, each noticed", FAULTS.len());
    }
    Ok(())
}
