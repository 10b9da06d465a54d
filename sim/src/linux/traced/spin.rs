//! Running a program until it stops, or provably spins.
//!
//! A thread that waits for another one in a loop without calls would never end its turn. A real timer interrupts it, and
//! single steps show whether registers and memory return to the same state. If so, the loop cannot end by itself, and it does
//! not matter how often it has run. The thread is parked at a state that only depends on the loop. In every other case it just
//! continues, so real time leaves no trace. A loop that counts has no such state: see [`crate::Sim::pause_in`].

use std::cell::Cell;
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
/// The steps of a process's first search while another thread could run, so that a loop is likely. Each search that
/// finds none halves them.
pub(super) const RIVAL_STEPS: usize = 2048;

/// How a turn of a thread has ended.
pub(super) enum Halt {
    Stopped(Stop),
    /// It has made the steps of a walk.
    Walked,
    /// It is at the start of a loop of `length` instructions. The last one of the loop's own function is at `end`.
    Spins {
        length: usize,
        end: u64,
    },
    /// It has gone round the loop in which it was parked.
    StillSpins,
    /// It has exceeded [`LIMIT`], perhaps in a loop through this address.
    Computes(Option<u64>),
    /// The run has exceeded a limit, as this text says.
    Exceeds(String),
}

/// Runs a program. `last_loop` is the length of the loop in which it was last parked, and `rival_steps` returns what is left of
/// [`RIVAL_STEPS`] if it has a rival. `measure` is called at each tick, and describes a limit that is exceeded.
pub(super) fn run<'a>(
    turn: &Turn<'_>,
    last_loop: usize,
    is_parked: bool,
    rival_steps: impl Fn() -> Option<&'a Cell<usize>>,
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
        if ticks == 1 || !ticks.is_power_of_two() {
            continue;
        }
        let rival_steps = rival_steps();
        let count = count.max(2 * last_loop).max(rival_steps.map_or(0, Cell::get));
        match search(turn, count.min(MAX_STEPS))? {
            Some(halt @ Halt::Spins { .. }) => return Ok(halt),
            halt => {
                rival_steps.inspect(|steps| steps.update(|steps| steps / 2));
                if let Some(halt) = halt {
                    return Ok(halt);
                }
            }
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

pub(super) fn state_of(registers: &Registers) -> u64 {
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

/// The states that a thread has passed, and its stack pointer and address in each.
#[derive(Default)]
struct Path {
    states: Vec<u64>,
    places: Vec<(u64, u64)>,
}

impl Path {
    fn extend(&mut self, turn: &Turn<'_>, count: usize) -> Result<Option<Stop>> {
        observe(turn, count, |registers| {
            self.states.push(state_of(registers));
            self.places.push((registers.sp, registers.pc));
        })
    }
}

/// Searches for a loop within about `most` steps. Returns `None` if the program should just continue.
fn search(turn: &Turn<'_>, most: usize) -> Result<Option<Halt>> {
    let (mut path, mut refuted) = (Path::default(), 0);
    while path.states.len() < most {
        let more = (path.states.len() / 4).max(STEPS_PER_TICK).min(most - path.states.len());
        if let Some(stop) = path.extend(turn, more)? {
            return Ok(Some(Halt::Stopped(stop)));
        }
        let length = period(&path.states);
        if 2 * length > path.states.len() || length == refuted {
            continue;
        }
        let Some(before) = whole_state(turn.tracee) else { return Ok(None) };
        if let Some(stop) = path.extend(turn, length)? {
            return Ok(Some(Halt::Stopped(stop)));
        }
        // An inner loop that counts in memory may be part of a longer cycle, so the search continues.
        if whole_state(turn.tracee) != Some(before) {
            refuted = length;
            continue;
        }
        // The program is at the first of these states.
        let last = path.states.len() - 1;
        let (cycle, places) = (&path.states[last - length..last], &path.places[last - length..last]);
        let from = |start: &usize| cycle[*start..].iter().chain(&cycle[..*start]);
        let least = (0..length).min_by(|one, other| from(one).cmp(from(other))).unwrap_or(0);
        let end = places.iter().max().map_or(0, |(_, address)| *address);
        return Ok(Some(steps(turn, least)?.map_or(Halt::Spins { length, end }, Halt::Stopped)));
    }
    Ok(None)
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
    /// The most pages whose entries are read at once, and the most whose bytes are.
    const PIECE: u64 = 1 << 12;
    const READ: usize = 32;
    /// The bits of an entry that say that its page is in memory or swapped out.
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
            let touched = (start..).zip(entries.chunks(8)).filter(|(_, entry)| entry[7] & TOUCHED != 0);
            let pages = Vec::from_iter(touched.map(|(page, _)| page));
            for adjacent in pages.chunk_by(|one, next| one + 1 == *next).flat_map(|run| run.chunks(READ)) {
                bytes.clear();
                tracee
                    .read(adjacent[0] * page_size(), adjacent.len() * page_size() as usize, &mut bytes)
                    .ok()?;
                all = hash((all, adjacent[0], &bytes));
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
