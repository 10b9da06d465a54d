//! The planted bugs.

use stormglass_base::known_bugs;

known_bugs! {
    /// A planted bug: a plausible but wrong assumption.
    "vmft" Bug {
        /// Assumption: the backup will have the entry soon enough after the reply.
        /// Needs: a primary that fails in between.
        AnswersBeforeAck = "answers-before-ack",
            breaks "V1 output_waits_for_the_backup", caught_by "vmft/failures";

        /// Assumption: what was written before the failure is on the disk.
        /// Needs: a primary that fails before a write has reached the shared disk.
        ForgetsWrites = "forgets-writes",
            breaks "V5 the_disk_is_of_one_execution", caught_by "vmft/failures";

        /// Assumption: the flag on the disk is needed once, since one of the hosts is then left.
        /// Needs: a second failure, after a new backup has joined.
        OneFlag = "one-flag", breaks "live", caught_by "vmft/failures";

        /// Assumption: the clock of the host is good enough for the machine.
        /// Needs: hosts that did not start at the same time.
        OwnClock = "own-clock", breaks "V6 the_clock_goes_on", caught_by "vmft/failures";

        /// Assumption: a host that does not hear from the other is alone.
        /// Needs: a logging channel that is cut while both run.
        IgnoresFlag = "ignores-flag", breaks "V2 one_host_goes_on", caught_by "vmft/split_brain";

        /// Assumption: if the flag is set, the other host has set it. But it may be this one, and the reply was lost.
        /// Needs: a lost reply of the shared disk.
        LosesToItself = "loses-to-itself", breaks "live", caught_by "vmft/split_brain";

        /// Assumption: a host that does not reach the disk cannot ask, and one of the two must continue.
        /// Needs: a host that reaches neither the other nor the disk.
        GoesOnWithoutDisk = "goes-on-without-disk", breaks "V2 one_host_goes_on", caught_by "vmft/split_brain";

        /// Assumption: a host that has the copy of the machine is a backup. But the output of the time since then did not wait
        /// for it.
        /// Needs: a new backup that is cut off.
        CountsEarly = "counts-early", breaks "V4 failures_keep_the_output", caught_by "vmft/joining";

        /// Assumption: the backup has replayed what it has received.
        /// Needs: a primary that fails while the backup lags.
        SkipsLog = "skips-log", breaks "V4 failures_keep_the_output", caught_by "vmft/lagging_backup";

        /// Assumption: a backup catches up by itself.
        /// Needs: a backup that is slower than the primary.
        NeverSlows = "never-slows", breaks "live", caught_by "vmft/lagging_backup";

        /// Assumption: a random number is as good as another, so the log need not have it.
        /// Needs: an update.
        OwnRandom = "own-random", breaks "V3 replay_is_exact", caught_by "vmft/swarm";

        /// Assumption: messages on the logging channel arrive in order.
        /// Needs: a lost or overtaken message.
        AcceptsGaps = "accepts-gaps", breaks "V3 replay_is_exact", caught_by "vmft/swarm";

        /// Assumption: a server with an empty directory is new.
        /// Needs: a disk that restarts without its directory.
        StartsEmpty = "starts-empty", breaks "V2 one_host_goes_on", caught_by "vmft/lost_directory";
    }
    harmless {
        /// The backup acknowledges an entry when it has replayed it, not when it has received it: the output waits longer.
        AcksReplayed = "acks-replayed", survives "vmft/swarm";
    }
}
