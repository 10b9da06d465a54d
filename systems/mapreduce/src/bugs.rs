//! Planted bugs of coordinator, workers and store, and the wrong variants of the code.

use std::time::Duration;

use stormglass_base::known_bugs;

use crate::message::{Counters, Done};
use crate::protocol::Coordinator;

known_bugs! {
    /// A planted bug: a plausible but wrong assumption. Most are common mistakes in the first lab of MIT
    /// 6.5840.
    "mapreduce" Bug {
        /// Assumption: a completed task stays completed. But a map task's output is on its worker's disk and
        /// is lost with it.
        /// Needs: a worker that dies after its map task, before the reducers have fetched the output.
        DeadMapsKept = "dead-maps-kept",
            breaks "I3 one_winner", caught_by "mapreduce/lost_mapper";

        /// Assumption: a reducer may write to the final name, since the output is not read before the job is
        /// done.
        /// Needs: a reader during the job, or a reducer that dies while it writes.
        WritesFinalName = "writes-final-name",
            breaks "I7 temporary_names_stay_temporary", caught_by "mapreduce/lab_early_exit";

        /// Assumption: a task has one attempt at a time, so its number is enough for a temporary name.
        /// Needs: a reducer that was declared dead and writes at the same time as its successor, with
        /// different output.
        TemporaryNameWithoutAttempt = "temporary-name-without-attempt",
            breaks "I2 atomic_publish", caught_by "mapreduce/zombie_reducer";

        /// Assumption: the latest completion of a map task determines where its output is. Two reducers may
        /// then use two attempts, whose outputs need not agree.
        /// Needs: a backup task that completes after the first attempt.
        MergesAttempts = "merges-attempts",
            breaks "I3 one_winner", caught_by "mapreduce/stragglers";

        /// Assumption: reduce tasks may start when all map tasks are assigned.
        /// Needs: a slow map task.
        ReducesAtAssignment = "reduces-at-assignment",
            breaks "I4 full_shuffle", caught_by "mapreduce/stragglers";

        /// Assumption: any hash function can partition the keys. But all workers must use the same one, and
        /// that of a hash map usually has a random seed.
        /// Needs: a key that occurs at two workers.
        HashPerProcess = "hash-per-process",
            breaks "I1 output_is_sequential", caught_by "mapreduce/lab_word_count";

        /// Assumption: a worker whose output cannot be fetched will recover, or the coordinator will notice
        /// by itself.
        /// Needs: a worker that answers the coordinator but not the reducers.
        FetchFailureIgnored = "fetch-failure-ignored",
            breaks "live", caught_by "mapreduce/unreachable_mapper";

        /// Assumption: the job is done when the last task is assigned.
        /// Needs: a slow reduce task.
        DoneAtAssignment = "done-at-assignment",
            breaks "I6 done_means_published", caught_by "mapreduce/lab_early_exit";

        /// Assumption: a checkpoint need not distinguish assigned from completed tasks.
        /// Needs: a coordinator that dies while tasks are running.
        CheckpointsRunningAsDone = "checkpoints-running-as-done",
            breaks "I3 one_winner", caught_by "mapreduce/coordinator_restarts";

        /// Assumption: counters can be added up with each completion. But a task that was executed twice then
        /// counts twice.
        /// Needs: a completed map task that is executed again, or a backup task that completes second.
        CountsEveryCompletion = "counts-every-completion",
            breaks "I8 counted_once", caught_by "mapreduce/lost_mapper";

        /// Assumption: copying the complete file to its final name is as good as renaming it.
        /// Needs: a reader during the copy.
        PublishesByCopy = "publishes-by-copy",
            breaks "I2 atomic_publish", caught_by "mapreduce/store_loses_power";

        /// Assumption: the map phase ends before the reduce phase and never resumes.
        /// Needs: a worker that dies with map output that reducers still need.
        MapsNeverReopen = "maps-never-reopen",
            breaks "live", caught_by "mapreduce/lost_mapper";

        /// Assumption: if a worker does not have a part, that part is empty.
        /// Needs: a worker that restarts between its map task and the fetch.
        MissingPartIsEmpty = "missing-part-is-empty",
            breaks "I1 output_is_sequential", caught_by "mapreduce/lost_mapper";

        /// Assumption: the wall clock shows how long a worker has been silent.
        /// Needs: a change of the coordinator's clock.
        SilenceByWallClock = "silence-by-wall-clock",
            breaks "I9 only_the_silent_are_dead", caught_by "mapreduce/clock_is_set";

        /// Assumption: a completion is valid if its task is not completed yet, whichever attempt it is of.
        /// Needs: an attempt that completes after its worker was declared dead.
        LateCompletionAccepted = "late-completion-accepted",
            breaks "I3 one_winner", caught_by "mapreduce/zombie_reducer";

        /// Assumption: every request to a store is for its job. But attempts have the same numbers in every
        /// job.
        /// Needs: a job that follows another at the same address, and a worker that still works for the
        /// first.
        JobNotLookedAt = "job-not-looked-at",
            breaks "I2 atomic_publish", caught_by "mapreduce/next_job";

        /// Assumption: a worker that one reducer reports repeatedly is at fault. It may be the reducer.
        /// Needs: a reducer that reaches the coordinator but no other worker: all of them are declared dead,
        /// repeatedly.
        LoneComplaintBelieved = "lone-complaint-believed",
            breaks "only the unreachable worker is declared dead", caught_by "mapreduce/cut_off_worker";

        /// Assumption: an empty read is the end of the file, and so of the split.
        /// Needs: an input file that is truncated during the job.
        EmptyReadIsTheEnd = "empty-read-is-the-end",
            breaks "I1 output_is_sequential", caught_by "mapreduce/input_shrinks";

        /// Assumption: a worker that was silent for the whole timeout is dead. But a coordinator that was
        /// stopped hears no one.
        /// Needs: a coordinator whose process is stopped for longer than the timeout.
        OwnSleepIsTheirSilence = "own-sleep-is-their-silence",
            breaks "no live worker is declared dead", caught_by "mapreduce/coordinator_sleeps";

        /// Assumption: the coordinator can check for dead workers every 250 ms, and treat any pause between
        /// two checks that is longer than half the timeout as its own sleep. But with a short timeout,
        /// every pause is longer.
        /// Needs: a timeout of less than 500 ms.
        EveryGapIsOwnSleep = "every-gap-is-own-sleep",
            breaks "live", caught_by "mapreduce/short_patience";

        /// Assumption: an attempt that has failed or lost leaves nothing behind. But its files stay on the
        /// worker's disk.
        /// Needs: disks with space for the useful files, but not for those of all failed attempts.
        LosersOutputStays = "losers-output-stays",
            breaks "live", caught_by "mapreduce/small_disks";

        /// Assumption: the coordinator notices a dead worker by its silence, so a report of the death can be
        /// ignored.
        /// Needs: a worker that is killed, and a long timeout.
        OnlySilenceTells = "only-silence-tells",
            breaks "live", caught_by "mapreduce/told_of_deaths";

        /// Assumption: an assigned task will be completed, so no backup tasks are needed.
        /// Needs: a slow worker at the end of a phase.
        NoBackups = "no-backups",
            breaks "live", caught_by "mapreduce/stragglers";

        /// Assumption: a write always succeeds, so its result need not be checked.
        /// Needs: a full disk at the store.
        WriteNotLookedAt = "write-not-looked-at",
            breaks "I2 atomic_publish", caught_by "mapreduce/disk_is_full";

        /// Assumption: the output of a completed reduce task is still there at the end of the job.
        /// Needs: an output file that is removed before then.
        OutputNotChecked = "output-not-checked",
            breaks "I6 done_means_published", caught_by "mapreduce/accidents";

        /// Assumption: an output file of the right length has the right content.
        /// Needs: an output file in which a byte is overwritten.
        OutputCheckedByLength = "output-checked-by-length",
            breaks "I1 output_is_sequential", caught_by "mapreduce/accidents";

        /// Assumption: an input file that can be read to its original length has not changed.
        /// Needs: an input file that is replaced during the job by one that is at least as long.
        InputNotChecked = "input-not-checked",
            breaks "I1 output_is_sequential", caught_by "mapreduce/accidents";

        /// Assumption: a worker's own files hold what it has written.
        /// Needs: a map output in which a byte is overwritten before it is fetched.
        IntermediateNotChecked = "intermediate-not-checked",
            breaks "I1 output_is_sequential", caught_by "mapreduce/accidents";
    }
}

/// Returns whether a planted bug starts the reduce phase although map tasks are incomplete.
pub(super) fn starts_reducing(bugs: Bugs, all_assigned: bool, was_reducing: bool) -> bool {
    (all_assigned && bugs.has(Bug::ReducesAtAssignment)) || (was_reducing && bugs.has(Bug::MapsNeverReopen))
}

/// Returns which part of a pause between two checks a planted bug attributes to the coordinator's own sleep,
/// given the right answer.
pub(super) fn own_sleep(bugs: Bugs, pause: Duration, right: Duration) -> Duration {
    if bugs.has(Bug::OwnSleepIsTheirSilence) {
        return Duration::ZERO;
    }
    if right > Duration::ZERO && bugs.has(Bug::EveryGapIsOwnSleep) { pause } else { right }
}

/// Records tasks that were running when the checkpoint was written as completed:
/// [`Bug::CheckpointsRunningAsDone`].
pub(super) fn complete_running(coordinator: &mut Coordinator, bugs: Bugs) {
    if !bugs.has(Bug::CheckpointsRunningAsDone) {
        return;
    }
    for (task, attempt, worker) in coordinator.memory().running {
        coordinator.replace_winner(task, attempt, worker, Counters::new());
    }
}

/// Uses a completion that must be ignored, as a planted bug does.
pub(super) fn use_ignored_completion(coordinator: &mut Coordinator, bugs: Bugs, done: &Done) {
    if bugs.has(Bug::CountsEveryCompletion) {
        coordinator.count(&done.counters);
    }
    if bugs.has(Bug::MergesAttempts)
        && coordinator.is_alive(done.worker)
        && coordinator.is_completed(done.task)
    {
        coordinator.replace_winner(done.task, done.attempt, done.worker, done.counters.clone());
    }
}
