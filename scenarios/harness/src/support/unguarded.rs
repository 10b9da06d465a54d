//! The advice for a seed that does not replay on a platform where the simulator cannot intercept calls of libc.

use stormglass_sim::guard;

/// The line to append when a seed does not replay. It is empty on platforms where calls of libc are intercepted.
pub(crate) const LIKELY_CAUSE: &str = if guard::COVERED {
    ""
} else {
    "\nThe likely cause is the order of a `HashMap` or `HashSet`, or a direct use of the clock, random numbers, files \
     or threads, which Stormglass controls only on Linux. Use `BTreeMap`, `BTreeSet` and `stormglass_sim`."
};
