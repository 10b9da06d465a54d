//! The planted bugs.

use stormglass_base::known_bugs;

known_bugs! {
    /// A planted bug: a plausible but wrong assumption.
    "counter" Bug {
        /// Assumption: every request is a new one. But a client whose reply was lost sends its request again.
        /// Needs: a lost reply.
        CountsResends = "counts-resends", breaks "S1 executed_once", caught_by "counter/swarm";
    }
}
