//! Compares the check with brute force at every level, for histories with repeated values and initial states.

use super::histories::{self, Rng};
use super::{dirty, oracle};
use stormglass_checker::Budget;
use stormglass_checker::transactions::{
    Initial, Isolation, Level, Op, Saw, Scalar, Transaction, Verdict, check_from, jsonl,
};

/// Makes all values one of the first `values` numbers, so that reads do not show which write they saw.
pub(crate) fn with_values(values: i64, mut history: Vec<Transaction>) -> Vec<Transaction> {
    for op in history.iter_mut().flat_map(|transaction| &mut transaction.ops) {
        let scalars = match op {
            Op::Write { value, .. } | Op::Append { value, .. } => std::slice::from_mut(value),
            Op::Read { saw: Some(Saw::Value(value)), .. } => std::slice::from_mut(value),
            Op::Read { saw: Some(Saw::List(elements)), .. } => elements,
            Op::Read { .. } => &mut [],
        };
        for scalar in scalars {
            if let Scalar::Number(value) = scalar {
                *value %= values;
            }
        }
    }
    history
}

/// Lets some reads see what another read of the key saw, or the same in reverse.
fn mix_reads(rng: &mut Rng, history: &mut [Transaction]) {
    let ops = history.iter().flat_map(|transaction| &transaction.ops);
    let reads: Vec<Op> = ops.filter(|op| op.written().is_none()).cloned().collect();
    for op in history.iter_mut().flat_map(|transaction| &mut transaction.ops) {
        let others: Vec<&Op> = reads.iter().filter(|read| read.key() == op.key()).collect();
        if op.written().is_none() && rng.below(2) == 0 {
            *op = others[rng.below(others.len() as u64) as usize].clone();
            if let (Op::Read { saw: Some(Saw::List(elements)), .. }, 0) = (op, rng.below(3)) {
                elements.reverse();
            }
        }
    }
}

/// Lets the register x begin as 1, which most of its reads of null see instead.
fn begin(rng: &mut Rng, history: &mut [Transaction]) -> Initial {
    for op in history.iter_mut().flat_map(|transaction| &mut transaction.ops) {
        if *op == Op::null("x") && rng.below(10) > 0 {
            *op = Op::read("x", 1);
        }
    }
    Initial::from([("x".into(), 1.into())])
}

/// Compares one random history at all levels, and returns for each whether it holds.
pub(crate) fn compare(rng: &mut Rng, size: usize) -> Result<Vec<bool>, String> {
    let lists = rng.below(3) == 0;
    let values = [2, 3, 5, 100][rng.below(4) as usize];
    let mut history = with_values(values, histories::random(rng, lists, size));
    if rng.below(3) == 0 {
        mix_reads(rng, &mut history);
    }
    let initial = if !lists && rng.below(4) == 0 { begin(rng, &mut history) } else { Initial::new() };
    let at = |isolation: Isolation| {
        let verdict = check_from(&initial, &history, isolation, Budget::default());
        let level = match isolation {
            Isolation::Level(level) => Some(level),
            Isolation::RepeatableRead => Some(Level::Serializable),
            _ => None,
        };
        let expected = match level {
            Some(level) => oracle::explains(&initial, &history, level),
            None => dirty::explains(&initial, &history),
        };
        let agrees = match (&verdict, level) {
            (Verdict::Holds { order }, Some(level)) if level >= Level::Serializable => {
                expected && oracle::is_serial_order(&initial, &history, level, order)
            }
            (Verdict::Holds { .. }, _) => expected,
            (Verdict::Violated { anomalies }, _) => !expected && !anomalies.is_empty(),
            (Verdict::Undecided { .. }, _) => false,
        };
        if agrees {
            return Ok(expected);
        }
        let mut lines = Vec::new();
        jsonl::write(&mut lines, &history).map_err(|error| error.to_string())?;
        let lines = String::from_utf8_lossy(&lines);
        Err(format!("{isolation}: {verdict:#?}; brute force says {expected} from {initial:?}\n{lines}"))
    };
    Isolation::all().map(at).collect()
}
