//! Compares the check of transactions with brute force.

#[path = "../../tests/transactions/dirty.rs"]
mod dirty;
#[path = "../../tests/transactions/histories.rs"]
#[expect(dead_code, reason = "the tests compare all histories of two transactions")]
mod histories;
#[path = "../../tests/transactions/oracle.rs"]
mod oracle;
#[path = "../../tests/transactions/repeated.rs"]
mod repeated;

use stormglass_checker::transactions::Isolation;

pub(crate) const NAME: &str = "transactions";

/// The most transactions that brute force can order.
const MOST: u64 = 8;

pub(crate) fn random(seed: u64, count: u64, most: u64) -> Result<u64, String> {
    let mut rng = histories::Rng(seed);
    let mut right = vec![0; Isolation::all().count()];
    for at in 0..count {
        let found = repeated::compare(&mut rng, (2 + at % (most.min(MOST) - 1)) as usize)?;
        right.iter_mut().zip(found).for_each(|(right, holds)| *right += u64::from(holds));
    }
    for (level, right) in Isolation::all().zip(right) {
        println!("{:<43} {right:>9} right {:>9} wrong", level.name(), count - right);
    }
    Ok(count)
}
