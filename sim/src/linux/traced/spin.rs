//! Running a program until it stops, or provably spins.
//!
//! A thread that waits for another one in a loop without calls would never end its turn. A real timer interrupts it, and
//! single steps show whether registers and memory return to the same state. If so, the loop cannot end by itself, and it does
//! not matter how often it has run. The thread is parked at a state that only depends on the loop. In every other case it just
//! continues, so real time leaves no trace. A loop that counts has no such state: see [`crate::Sim::pause_in`].

use std::collections::BTreeSet;
use std::fs::File;
use std::hash::{Hash, Hasher};
use std::os::unix::fs::FileExt;
use std::time::Duration;

use rustc_hash::FxHasher;

use super::LARGEST_READ;
use super::tracee::{Stop, Tracee};
use super::turn::Turn;
use crate::linux::kernel::Result;
use crate::linux::syscall::{Registers, page_size};
use crate::model::collect::CollectByInsert;

/// A traced process is interrupted each time it has used this much CPU time, to detect spin loops.
pub(super) const TICK: Duration = Duration::from_millis(8);
/// The maximum CPU time that a thread may use without making a system call.
pub(super) const LIMIT: Duration = Duration::from_secs(10);

/// The steps of a search for a loop, for each tick so far. This bounds the share of time that searches take.
const STEPS_PER_TICK: usize = 64;
const MAX_STEPS: usize = 1 << 15;

/// How a turn of a thread has ended.
pub(super) enum Halt {
    Stopped(Stop),
    /// It has made the steps of a walk.
    Walked,
    /// It is at the start of a loop of this many instructions.
    Spins(usize),
    /// It has gone round the loop in which it was parked.
    StillSpins,
    /// It has exceeded [`LIMIT`], perhaps in a loop through this address.
    Computes(Option<u64>),
    /// The run has exceeded a limit, as this text says.
    Exceeds(String),
}

/// Runs a program. `last_loop` is the length of the loop in which it was last parked. `measure` is called at each tick, and
/// describes a limit that is exceeded.
pub(super) fn run(
    turn: &Turn<'_>,
    last_loop: usize,
    is_parked: bool,
    measure: impl Fn() -> Option<String>,
) -> Result<Halt> {
    // Neither this state nor this length depends on real time, so parking it again needs no proof.
    if is_parked {
        let before = state(turn.tracee)?;
        match steps(turn, last_loop)? {
            Some(stop) => return Ok(Halt::Stopped(stop)),
            None if state(turn.tracee)? == before => return Ok(Halt::StillSpins),
            None => {}
        }
    }
    let mut stack = 0;
    for ticks in 1..(LIMIT.as_millis() / TICK.as_millis()) as usize {
        let stop = turn.run()?;
        if stop != Stop::Tick {
            return Ok(Halt::Stopped(stop));
        }
        if let Some(excess) = measure() {
            return Ok(Halt::Exceeds(excess));
        }
        // A thread whose stack pointer moves probably computes. The last search is complete in any case.
        let has_moved = std::mem::replace(&mut stack, turn.tracee.registers()?.sp) != stack;
        let most = ticks * STEPS_PER_TICK;
        let count = if has_moved && most <= MAX_STEPS { most / 8 } else { most };
        // The first tick may come at once.
        if ticks > 1
            && ticks.is_power_of_two()
            && let Some(halt) = search(turn, count.max(2 * last_loop).min(MAX_STEPS))?
        {
            return Ok(halt);
        }
    }
    locate_loop(turn)
}

/// Runs a number of instructions.
pub(super) fn walk(turn: &Turn<'_>, count: usize) -> Result<Halt> {
    Ok(steps(turn, count)?.map_or(Halt::Walked, Halt::Stopped))
}

/// Finds the least address that the program reaches in each of several stretches. Rare branches of a loop are left out
/// in this way, so the moment of the search hardly matters.
fn locate_loop(turn: &Turn<'_>) -> Result<Halt> {
    let mut addresses = Vec::new();
    if let Some(stop) = observe(turn, MAX_STEPS, |registers| addresses.push(registers.pc))? {
        return Ok(Halt::Stopped(stop));
    }
    let stretches = addresses
        .chunks(MAX_STEPS / 8)
        .map(|stretch| stretch.iter().copied().collect_by_insert::<BTreeSet<_>>());
    Ok(Halt::Computes(
        stretches.reduce(|one, other| &one & &other).and_then(|common| common.first().copied()),
    ))
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = FxHasher::default();
    value.hash(&mut hasher);
    hasher.finish()
}

fn state(tracee: &Tracee) -> Result<u64> {
    Ok(state_of(&tracee.registers()?))
}

fn state_of(registers: &Registers) -> u64 {
    hash(registers.state())
}

fn steps(turn: &Turn<'_>, count: usize) -> Result<Option<Stop>> {
    observe(turn, count, |_| {})
}

/// Makes steps, and calls `each` after every one. Returns the stop that ends them early.
fn observe(turn: &Turn<'_>, count: usize, mut each: impl FnMut(&Registers)) -> Result<Option<Stop>> {
    let mut registers = turn.tracee.registers()?;
    for _ in 0..count {
        if let Some(stop) = turn.step(&mut registers)? {
            return Ok(Some(stop));
        }
        each(&registers);
    }
    // After a step over `popf`, Linux takes the trap flag for the program's own, and leaves it set.
    turn.tracee.set_registers(&registers).map(|()| None)
}

/// Searches for a loop within `count` steps. Returns `None` if the program should just continue.
fn search(turn: &Turn<'_>, count: usize) -> Result<Option<Halt>> {
    let mut states = Vec::with_capacity(count);
    if let Some(stop) = observe(turn, count, |registers| states.push(state_of(registers)))? {
        return Ok(Some(Halt::Stopped(stop)));
    }
    let length = period(&states);
    if 2 * length > count {
        return Ok(None);
    }
    let Some(before) = whole_state(turn.tracee) else { return Ok(None) };
    if let Some(stop) = steps(turn, length)? {
        return Ok(Some(Halt::Stopped(stop)));
    }
    if whole_state(turn.tracee) != Some(before) {
        return Ok(None);
    }
    // The program is at the first of these states.
    let cycle = &states[count - 1 - length..count - 1];
    let from = |start: &usize| cycle[*start..].iter().chain(&cycle[..*start]);
    let least = (0..length).min_by(|one, other| from(one).cmp(from(other))).unwrap_or(0);
    Ok(Some(steps(turn, least)?.map_or(Halt::Spins(length), Halt::Stopped)))
}

/// Returns the least distance at which all elements repeat, by the failure function of Knuth, Morris and Pratt.
fn period(states: &[u64]) -> usize {
    let mut borders = vec![0; states.len()];
    for index in 1..states.len() {
        let mut border = borders[index - 1];
        while border > 0 && states[index] != states[border] {
            border = borders[border - 1];
        }
        borders[index] = border + usize::from(states[index] == states[border]);
    }
    states.len() - borders.last().unwrap_or(&0)
}

/// Returns a hash of all registers, and of all writable pages that the program has touched. `None` if Linux does not tell them.
fn whole_state(tracee: &Tracee) -> Option<u64> {
    /// The most pages that are read at once, and the bits that say that one is in memory or swapped out.
    const PIECE: u64 = 1 << 12;
    const TOUCHED: u8 = 0xc0;
    let mut bytes = Vec::new();
    tracee.get_vectors(&mut bytes).ok()?;
    let mut all = hash((state(tracee).ok()?, &bytes));
    let maps = std::fs::read(tracee.proc_file("maps").ok()?).ok()?;
    let table = File::open(tracee.proc_file("pagemap").ok()?).ok()?;
    for line in String::from_utf8_lossy(&maps).lines() {
        let mut fields = line.split(['-', ' ']);
        let mut next_page =
            || u64::from_str_radix(fields.next()?, 16).ok().map(|address| address / page_size());
        let (first, end) = (next_page()?, next_page()?);
        if !fields.next()?.starts_with("rw") || end - first > LARGEST_READ / page_size() {
            continue;
        }
        for start in (first..end).step_by(PIECE as usize) {
            let mut entries = vec![0; 8 * PIECE.min(end - start) as usize];
            table.read_exact_at(&mut entries, 8 * start).ok()?;
            for (page, _) in (start..).zip(entries.chunks(8)).filter(|(_, entry)| entry[7] & TOUCHED != 0) {
                bytes.clear();
                tracee.read(page * page_size(), page_size() as usize, &mut bytes).ok()?;
                all = hash((all, page, &bytes));
            }
        }
    }
    Some(all)
}

#[cfg(test)]
mod tests {
    use super::period;

    #[test]
    fn a_period_covers_all_states() {
        assert_eq!(period(&[7, 7, 7]), 1);
        assert_eq!(period(&[1, 2, 1, 1, 2, 1, 1, 2]), 3);
        assert_eq!(period(&[1, 2, 1, 2, 1, 3]), 6);
    }
}
