//! The run-time switch of mutation testing: selects the active mutant.
//!
//! `stormglass mutants` compiles a copy of the code under test with a switch at each mutation site. The copy
//! refers to the two symbols of this module by their names, so that it needs no dependency on this crate.
//! Other programs never use them.
#![expect(unsafe_code, reason = "the copy of the code under test finds the symbols by their names")]

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

/// The highest number that a mutant can have.
pub const HIGHEST: u32 = (1 << 16) - 1;

/// While [`SELECTED`] has this value, every mutation site that is reached calls [`is_selected`].
const RECORDS: u32 = 1 << 31;

/// The number of the selected mutant. 0 selects none.
#[unsafe(export_name = "STORMGLASS_MUTANT")]
static SELECTED: AtomicU32 = AtomicU32::new(0);

/// The sites that were reached, one bit each. They are on the heap, which all processes of a world share.
static REACHED: OnceLock<Box<[AtomicU64]>> = OnceLock::new();

/// Selects the mutant with this number, or none.
pub fn select(mutant: Option<u32>) {
    SELECTED.store(mutant.unwrap_or(0), Ordering::Relaxed);
}

/// Selects no mutant, and records from here on which ones are reached.
pub fn record() {
    let table = REACHED.get_or_init(|| (0..=HIGHEST / 64).map(|_| AtomicU64::new(0)).collect());
    table.iter().for_each(|word| word.store(0, Ordering::Relaxed));
    SELECTED.store(RECORDS, Ordering::Relaxed);
}

/// Returns the mutants that were reached since [`record`], in ascending order.
pub fn reached() -> Vec<u32> {
    let Some(table) = REACHED.get() else { return Vec::new() };
    let words: Vec<u64> = table.iter().map(|word| word.load(Ordering::Relaxed)).collect();
    (1..=HIGHEST).filter(|n| words[*n as usize / 64] >> (n % 64) & 1 == 1).collect()
}

/// Returns whether this mutant is selected, and records that it was reached. A site calls this only if its
/// mutant is selected or recording is on, which takes one comparison (`mutants/src/switch.rs`).
#[unsafe(export_name = "stormglass_mutant_is_selected")]
#[cold]
extern "C" fn is_selected(mutant: u32) -> bool {
    let selected = SELECTED.load(Ordering::Relaxed);
    if let Some(table) = REACHED.get().filter(|_| selected == RECORDS && mutant <= HIGHEST) {
        table[mutant as usize / 64].fetch_or(1 << (mutant % 64), Ordering::Relaxed);
    }
    selected == mutant
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mutant_is_selected_or_recorded() {
        select(Some(7));
        assert!(is_selected(7) && !is_selected(8));
        record();
        assert_eq!([1, 64, HIGHEST, 64].map(|number| is_selected(number)), [false; 4]);
        assert_eq!(reached(), [1, 64, HIGHEST]);
        record();
        assert_eq!(reached(), [0; 0]);
        select(None);
        assert!(!is_selected(7));
    }
}
