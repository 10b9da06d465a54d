//! The advice for a run that does not repeat on a platform without the guard.

use stormglass_sim::guard;

/// A line to append to a message about such a run. It is empty where the guard removes these causes.
pub(crate) const LIKELY_CAUSE: &str = if guard::COVERED {
    ""
} else {
    "\nThe likely cause is the order of a `HashMap` or `HashSet`, or a direct use of the clock, random numbers, files \
     or threads, which Stormglass controls only on Linux. Use `BTreeMap`, `BTreeSet` and `stormglass_sim`."
};
