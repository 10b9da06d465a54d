//! Assertions in the code of a node or a test.
//!
//! A failed `always!` or `unreachable!` is a finding. `sometimes!` and `reachable!` count how often they were
//! true: if one never was, the campaign has missed a case that it should test. `buggify!` marks a place where
//! something unlikely but legal may happen; the seed decides which of these places are active. Outside of a
//! world `always!` and `unreachable!` panic, and the others do nothing.

use std::collections::BTreeMap;
use std::panic::Location;
#[expect(
    clippy::disallowed_types,
    reason = "locked before `main`, and for a moment when a campaign lists them"
)]
use std::sync::{Mutex, PoisonError};

use rustc_hash::{FxBuildHasher, FxHashMap};

use crate::engine::trace::code;
use crate::engine::{CONTEXT, is_simulated};
use crate::model::random::{DecisionKind, Ratio, StreamId, StreamName, name_hash};
use crate::outcome::{Finding, FindingKind, Tally};

/// A `buggify!` place in a world.
#[derive(Clone, Copy)]
struct Point {
    stream: StreamId,
    active: bool,
}

/// The position of a `buggify!`: its function or closure, line and column.
type Site = (&'static str, u32, u32);

/// An `always!`, `sometimes!` or `reachable!` in the program, whether or not a run evaluates it.
#[derive(Debug)]
pub struct Stated {
    /// The name of the property.
    pub name: &'static str,
    /// The module that contains it.
    pub module: &'static str,
}

/// The properties that are linked into this program.
#[expect(clippy::disallowed_types, reason = "see the import")]
static ALL: Mutex<Vec<&'static Stated>> = Mutex::new(Vec::new());

/// Adds a property to those of the program. The macros call this before `main`.
#[doc(hidden)]
pub fn register(stated: &'static Stated) {
    ALL.lock().unwrap_or_else(PoisonError::into_inner).push(stated);
}

/// Returns all such properties that are linked into this program, sorted by module and name.
pub fn stated() -> Vec<&'static Stated> {
    let mut all = ALL.lock().unwrap_or_else(PoisonError::into_inner).clone();
    all.sort_by_key(|stated| (stated.module, stated.name));
    all
}

/// The properties and `buggify!` places that a world has evaluated.
pub(crate) struct Properties {
    /// Keyed by the name's pointer and length, which compare faster than its text. One name may have several
    /// keys.
    tallies: FxHashMap<(usize, usize), (&'static str, Tally)>,
    points: BTreeMap<Site, Point>,
    /// The number of `buggify!` places in each function, including its closures and async blocks.
    in_function: BTreeMap<String, u32>,
}

impl Properties {
    pub(crate) const fn new() -> Properties {
        let tallies = FxHashMap::with_hasher(FxBuildHasher);
        Properties { tallies, points: BTreeMap::new(), in_function: BTreeMap::new() }
    }

    pub(crate) fn clear(&mut self) {
        self.tallies.clear();
        self.points.clear();
        self.in_function.clear();
    }

    /// Counts an evaluation. Returns whether the property held for the first time.
    #[inline]
    fn count(&mut self, name: &'static str, held: bool) -> bool {
        let key = (name.as_ptr().addr(), name.len());
        let (_, tally) = self.tallies.entry(key).or_insert((name, Tally::default()));
        tally.looked += 1;
        tally.held += u64::from(held);
        let has_held = |(other, tally): &&(&str, Tally)| tally.held > 0 && *other == name;
        held && tally.held == 1 && self.tallies.values().filter(has_held).count() == 1
    }

    pub(crate) fn take(&mut self) -> BTreeMap<String, Tally> {
        let mut by_name: BTreeMap<String, Tally> = BTreeMap::new();
        for (name, tally) in self.tallies.values() {
            let sum = by_name.entry((*name).to_owned()).or_default();
            sum.looked += tally.looked;
            sum.held += tally.held;
        }
        self.tallies.clear();
        by_name
    }
}

/// Counts an evaluation of a property. The macros call this.
#[doc(hidden)]
pub fn observe(name: &'static str, held: bool) {
    if !is_simulated() {
        return;
    }
    CONTEXT.with(|context| {
        let world = &mut *context.world.borrow_mut();
        if world.properties.count(name, held) {
            let node = context.node.get();
            world.record(code::PROPERTY, node, name_hash(name), 1, |line, _| {
                line.text("name", name);
            });
        }
    });
}

/// Records a failed property. The macros call this.
#[doc(hidden)]
#[cold]
#[track_caller]
pub fn violated(name: &str, detail: &str) {
    let detail = if detail.is_empty() { String::new() } else { format!(": {detail}") };
    let message = format!("{name}{detail} ({})", super::place::place(Location::caller()));
    if !is_simulated() {
        panic!("{message}");
    }
    found(FindingKind::Always, message, None);
}

/// Records a finding of the running code. The run stops at the end of the step.
pub(crate) fn found(kind: FindingKind, message: String, backtrace: Option<String>) {
    CONTEXT.with(|context| {
        let world = &mut *context.world.borrow_mut();
        let node = context.node.get();
        world.record(code::FINDING, node, kind as u64, name_hash(&message), |line, world| {
            line.text("kind", &kind.to_string()).text("message", &message);
            if let (FindingKind::Panic | FindingKind::Always, Some(sent)) =
                (kind, world.net.messages.last_read(node))
            {
                line.field("read", sent);
            }
        });
        let name = (node != crate::NodeId::WORLD).then(|| world.node_name(node).to_owned());
        let at = std::time::Duration::from_nanos(world.now);
        world.findings.push(Finding { kind, node: name, at, message, backtrace });
        context.stop.set(true);
    });
    stormglass_failure();
}

/// The function on which `stormglass debug` sets its breakpoint.
#[doc(hidden)]
#[inline(never)]
#[expect(unsafe_code, reason = "gdb finds it by its name, also without debug information")]
// SAFETY: nothing else has this name.
#[unsafe(no_mangle)]
pub extern "C" fn stormglass_failure() {
    std::hint::black_box("failure");
}

/// The probability that a seed activates a `buggify!` place, and that an active place fires (FoundationDB's
/// two levels).
const ACTIVE: Ratio = Ratio::percent(25);
const FIRES: Ratio = Ratio::percent(25);

#[doc(hidden)]
/// Decides whether a `buggify!` place fires. The macro calls this.
#[track_caller]
pub fn buggified(place: &'static str) -> bool {
    if !is_simulated() {
        return false;
    }
    let caller = Location::caller();
    let site = (place, caller.line(), caller.column());
    CONTEXT.with(|context| {
        let world = &mut *context.world.borrow_mut();
        if !world.buggify {
            return false;
        }
        let Properties { points, in_function, .. } = &mut world.properties;
        let point = points.get(&site).copied().unwrap_or_else(|| {
            // Identify the site by its index within the function, since its line number changes with every
            // edit above.
            let function = place.trim_end_matches("::here").replace("::{{closure}}", "");
            let earlier = in_function.entry(function.clone()).or_insert(0);
            let name = StreamName::Buggify { function: &function, index: *earlier }.to_string();
            *earlier += 1;
            let stream = world.chance.open(name_hash(&name), || StreamName::Named(&name));
            let point =
                Point { stream, active: world.chance.chance(stream, DecisionKind::BuggifyActive, ACTIVE) };
            points.insert(site, point);
            point
        });
        if !point.active {
            return false;
        }
        context.shared_access.set(true); // All nodes that run this code share the stream of the place.
        world.chance.chance(point.stream, DecisionKind::BuggifyFires, FIRES)
    })
}

/// Registers a property before `main`, so that it is known before any run evaluates it.
#[doc(hidden)]
#[macro_export]
macro_rules! stated {
    ($name:literal) => {
        const _: () = {
            extern "C" fn register() {
                $crate::property::register(&$crate::property::Stated {
                    name: $name,
                    module: ::std::module_path!(),
                });
            }
            // SAFETY: the section is the platform's list of functions that run before `main`, and has this type.
            #[used]
            #[cfg_attr(
                target_vendor = "apple",
                unsafe(link_section = "__DATA,__mod_init_func,mod_init_funcs")
            )]
            #[cfg_attr(windows, unsafe(link_section = ".CRT$XCU"))]
            #[cfg_attr(not(any(target_vendor = "apple", windows)), unsafe(link_section = ".init_array"))]
            static REGISTER: extern "C" fn() = register;
        };
    };
}

/// Asserts that a condition holds each time this line runs. If it does not, that is a finding, and the run
/// ends.
///
/// `always!(condition, "name of the claim")`, `always!(condition, "name", "detail {x}")`.
#[macro_export]
macro_rules! always {
    ($condition:expr, $name:literal $(,)?) => { $crate::always!($condition, $name, "") };
    ($condition:expr, $name:literal, $($detail:tt)+) => {{
        $crate::stated!($name);
        let held: bool = $condition;
        $crate::property::observe($name, held);
        if !held {
            $crate::property::violated($name, &::std::format!($($detail)+));
        }
    }};
}

/// Asserts that a condition is true at least once in a campaign, so that the case of interest is known to
/// occur.
#[macro_export]
macro_rules! sometimes {
    ($condition:expr, $name:literal $(,)?) => {{
        $crate::stated!($name);
        $crate::property::observe($name, $condition)
    }};
}

/// Asserts that this line is reached at least once in a campaign.
#[macro_export]
macro_rules! reachable {
    ($name:literal $(,)?) => {{
        $crate::stated!($name);
        $crate::property::observe($name, true)
    }};
}

/// Asserts that this line is never reached.
#[macro_export]
macro_rules! unreachable {
    ($name:literal $(,)?) => { $crate::unreachable!($name, "") };
    ($name:literal, $($detail:tt)+) => {
        $crate::property::violated($name, &::std::format!($($detail)+))
    };
}

/// Returns whether to do something unlikely but legal here: a delay, a short batch, an early timeout. Always
/// false unless `Config::buggify` is set. Then a seed activates a quarter of all such places, and an active
/// place fires a quarter of the times. A place is identified by the function around it, so a failure still
/// replays when lines are added above.
#[macro_export]
macro_rules! buggify {
    () => {{
        fn here() {}
        $crate::property::buggified(::std::any::type_name_of_val(&here))
    }};
}
