//! Planted bugs: mistakes that real implementations of Raft have made, each chosen at run time.
//!
//! In the protocol a planted bug shows as one call, `bugs::…`, or one condition, `bugs.has(Bug::…)`, and a
//! function has at most one of them. Skip these lines when you read the algorithm. Wrong variants that take
//! more than a condition are in `elections` and `replication`.

mod elections;
mod replication;

use stormglass_base::known_bugs;

pub(crate) use elections::{
    election_won, ignore_request, is_up_to_date, may_vote, quorum_value, refuses_leader,
};
pub(crate) use replication::{
    acknowledged_round, append_entries, batch_limits, follower_commit, is_committable, may_change_membership,
    read_conditions,
};

known_bugs! {
    /// A planted bug. Collected from the corner cases in Raft's papers and the change logs of other
    /// implementations.
    "raft" Bug {
        /// Sends a vote before it is on disk. After a power loss the voter may vote again in the same term.
        VoteNotSynced = "vote-not-synced",
            breaks "I7 votes_survive_crashes", caught_by "raft/forgotten_vote";

        /// Does not persist a new term without a vote. After a crash the server may vote again in a term it
        /// has forgotten.
        TermNotPersisted = "term-not-persisted",
            breaks "I7 votes_survive_crashes", caught_by "raft/forgotten_vote";

        /// Counts granted replies instead of voters: a duplicated reply becomes a second vote.
        VotesCounted = "votes-counted-not-named",
            breaks "I1 election_safety", caught_by "raft/duplicated_replies";

        /// Counts a vote that was granted in an earlier election and arrives late.
        StaleVoteCounted = "stale-vote-counted",
            breaks "I1 election_safety", caught_by "raft/swarm";

        /// A candidate does not record its vote for itself, and grants the same term to the next candidate.
        ForgetsOwnVote = "forgets-own-vote",
            breaks "I7 votes_survive_crashes", caught_by "raft/swarm";

        /// Votes without comparing logs: a candidate that lacks committed entries may win (§5.4.1).
        VotesWithoutLogCheck = "votes-without-log-check",
            breaks "I4 leader_completeness", caught_by "raft/stale_candidate";

        /// Requires both the last term and the last index to be at least the voter's. The comparison is
        /// lexicographic: logs that are each ahead in one of the two would never elect anyone.
        ComparesBothTermAndIndex = "compares-both-term-and-index",
            breaks "live", caught_by "raft/figure_7";

        /// Votes for the longer log. A deposed leader's long log of an old term may lack committed entries.
        ComparesLengthOnly = "compares-length-only",
            breaks "I4 leader_completeness", caught_by "raft/stale_candidate";

        /// Clears the vote at every RequestVote instead of only when the term rises: two candidates get a
        /// vote in one term.
        VotesTwiceInTerm = "votes-twice-in-term",
            breaks "I7 votes_survive_crashes", caught_by "raft/swarm";

        /// Takes n/2 of n for a majority: of four voters, two halves decide independently.
        QuorumIsHalf = "quorum-is-half",
            breaks "I1 election_safety", caught_by "raft/halves";

        /// Ignores a higher term in a reply: a leader whose requests are refused as stale does not step down.
        IgnoresTermInReplies = "ignores-term-in-replies",
            breaks "live", caught_by "raft/asymmetric_partition";

        /// Every request resets the election timer, not only the leader's and a granted vote: a candidate
        /// that cannot win keeps all others from campaigning.
        AnyRpcResetsTimer = "any-rpc-resets-timer",
            breaks "live", caught_by "raft/asymmetric_partition";

        /// All election timeouts are equal: servers that time out together split the vote repeatedly
        /// (§5.2).
        FixedElectionTimeout = "fixed-election-timeout",
            breaks "live", caught_by "raft/lab_re_election";

        /// A pre-vote raises the term, so that it disturbs the cluster as much as an election.
        PreVoteBumpsTerm = "pre-vote-bumps-term",
            breaks "live", caught_by "raft/asymmetric_partition";

        /// Campaigns without a pre-vote: a server that receives nothing keeps raising its term and deposes
        /// every leader.
        NoPreVote = "no-pre-vote",
            breaks "live", caught_by "raft/asymmetric_partition";

        /// Votes although it heard from a leader recently: a removed server disturbs the others again and
        /// again (thesis §4.2.3).
        NoLeaderStickiness = "no-leader-stickiness",
            breaks "live", caught_by "raft/removed_server";

        /// Does not answer requests of a lower term, so that their sender never learns the newer one.
        CheckQuorumIgnoresLowerTerm = "ignores-lower-term",
            breaks "live", caught_by "raft/asymmetric_partition";

        /// A leader stays leader although no quorum answers: one that can send but not receive blocks the
        /// cluster.
        NoCheckQuorum = "no-check-quorum",
            breaks "live", caught_by "raft/asymmetric_partition";

        /// A candidate does not follow the leader that won its own term, and refuses its entries.
        CandidateIgnoresLeader = "candidate-ignores-leader",
            breaks "live", caught_by "raft/lab_fail_agree";

        /// Commits an entry of an older term by counting copies: a later leader may still overwrite it
        /// (§5.4.2, Figure 8).
        CommitsOldTerms = "commits-old-terms",
            breaks "I8 commit_is_monotone", caught_by "raft/figure_8";

        /// Removes everything after prevLogIndex: a late, short request takes back entries that were
        /// acknowledged.
        TruncatesMatching = "truncates-matching",
            breaks "I6 commit_quorum", caught_by "raft/reordered_appends";

        /// Skips the consistency check for heartbeats, and commits entries that differ from the leader's.
        HeartbeatSkipsCheck = "heartbeat-skips-check",
            breaks "I5 state_machine_safety", caught_by "raft/lab_rejoin";

        /// Commits up to min(leaderCommit, last own entry) instead of the last entry that the request
        /// verified.
        CommitBeyondVerified = "commit-beyond-verified",
            breaks "I5 state_machine_safety", caught_by "raft/reordered_appends";

        /// Lowers the commit index when a late message carries an earlier one.
        CommitGoesBack = "commit-goes-back",
            breaks "I8 commit_is_monotone", caught_by "raft/reordered_appends";

        /// Lowers matchIndex when a late reply reports less.
        MatchGoesBack = "match-goes-back",
            breaks "live", caught_by "raft/reordered_appends";

        /// Takes a successful reply for agreement with the whole log, including entries appended after the
        /// request.
        MatchIsLastIndex = "match-is-last-index",
            breaks "I6 commit_quorum", caught_by "raft/swarm";

        /// Does not decrease nextIndex after a loss or a conflict, so that every further request is refused.
        NextNotCorrected = "next-not-corrected",
            breaks "live", caught_by "raft/lost_appends";

        /// Stops looking for a commit index at the first entry of an older term, although entries of its own
        /// follow.
        CommitScanStops = "commit-scan-stops",
            breaks "live", caught_by "raft/figure_8";

        /// Answers a client once the entry is in the leader's log, before it is committed.
        AcksBeforeQuorum = "acks-before-quorum",
            breaks "I12 acknowledged_is_committed", caught_by "raft/lab_leader_failure";

        /// Counts the leader's own copy before its fsync has returned.
        CountsUnsyncedSelf = "counts-unsynced-self",
            breaks "I6 commit_quorum", caught_by "raft/power_loss";

        /// Acknowledges entries before they are on disk.
        RepliesBeforeFsync = "replies-before-fsync",
            breaks "I6 commit_quorum", caught_by "raft/power_loss";

        /// Continues after a failed fsync. The kernel may have dropped the dirty pages, so that a second one
        /// writes nothing.
        IgnoresFsyncError = "ignores-fsync-error",
            breaks "D committed_survives", caught_by "raft/fsync_fails";

        /// Reports a conflict when prevLogIndex lies in the snapshot, and removes committed entries after it.
        CompactedPrevIsConflict = "compacted-prev-is-conflict",
            breaks "I6 commit_quorum", caught_by "raft/snapshot_to_laggard";

        /// Appends entries that follow prevLogIndex 0 at the end of the log, wherever that is.
        PrevZeroAppends = "prev-zero-appends",
            breaks "I3 log_matching", caught_by "raft/snapshot_to_laggard";

        /// A leader that is elected again keeps the match indexes of its earlier term, although other leaders
        /// may have overwritten those entries.
        DeposedLeaderCounts = "deposed-leader-counts",
            breaks "I6 commit_quorum", caught_by "raft/figure_7";

        /// The leader retries one entry past the follower's conflict hint, so the follower keeps rejecting it.
        ConflictHintOffByOne = "conflict-hint-off-by-one",
            breaks "live", caught_by "raft/figure_7";

        /// Accepts entries of a deposed leader.
        AcceptsStaleTerm = "accepts-stale-term",
            breaks "I6 commit_quorum", caught_by "raft/old_leader_returns";

        /// Counts a reply of an earlier term, which describes another log.
        StaleReplyCounted = "stale-reply-counted",
            breaks "I6 commit_quorum", caught_by "raft/reordered_appends";

        /// Answers reads without asking a quorum: another leader may have committed newer entries.
        ReadsLocally = "reads-without-quorum",
            breaks "I11 reads_are_fresh", caught_by "raft/old_leader_returns";

        /// A new leader answers reads before an entry of its own term has committed, that is before it knows
        /// the commit index.
        ReadsBeforeNoop = "reads-before-noop",
            breaks "I11 reads_are_fresh", caught_by "raft/old_leader_returns";

        /// Confirms a read by the answer of one follower instead of a quorum.
        ReadQuorumShort = "read-quorum-short",
            breaks "I11 reads_are_fresh", caught_by "raft/old_leader_returns";

        /// Confirms a read by answers to heartbeats that were sent before the read arrived.
        ReadTrustsOldRound = "read-trusts-old-round",
            breaks "I11 reads_are_fresh", caught_by "raft/old_leader_returns";

        /// Counts the lease from the arrival of the answers. It begins when the requests left.
        LeaseFromReply = "lease-from-reply",
            breaks "I11 reads_are_fresh", caught_by "raft/lease";

        /// Ignores clock drift: a leader with a slow clock trusts its lease for too long.
        LeaseIgnoresDrift = "lease-ignores-drift",
            breaks "I11 reads_are_fresh", caught_by "raft/lease";

        /// Executes a read before the state machine has applied the entries up to the read's index.
        ReadsBeforeApplied = "reads-before-applied",
            breaks "I11 reads_are_fresh", caught_by "raft/swarm";

        /// Keeps the entries after a snapshot although the log lacks the snapshot's last entry.
        KeepsConflictingSuffix = "keeps-conflicting-suffix",
            breaks "I3 log_matching", caught_by "raft/snapshot_to_laggard";

        /// Installs a late snapshot that is older than the applied state.
        StaleSnapshotAccepted = "stale-snapshot-accepted",
            breaks "I9 snapshots_are_the_log", caught_by "raft/snapshot_to_laggard";

        /// Sets the server's term to that of an installed snapshot, and forgets its vote.
        SnapshotLowersTerm = "snapshot-lowers-term",
            breaks "I7 votes_survive_crashes", caught_by "raft/snapshot_to_laggard";

        /// Leaves the client sessions out of the snapshot: a restored server executes resent commands again.
        SnapshotWithoutSessions = "snapshot-without-sessions",
            breaks "I9 snapshots_are_the_log", caught_by "raft/sessions_survive";

        /// Deletes the log before the snapshot that replaces it is on disk under its name.
        CompactsBeforeDurable = "compacts-before-durable",
            breaks "D committed_survives", caught_by "raft/power_loss";

        /// Labels a snapshot with the index before its last entry, which is then applied twice.
        SnapshotOneShort = "snapshot-one-short",
            breaks "R1 replicas_agree", caught_by "kvraft/snapshots_carry_sessions";

        /// Continues a snapshot with chunks of another one.
        MixesChunks = "mixes-chunks",
            breaks "I9 snapshots_are_the_log", caught_by "raft/snapshot_to_laggard";

        /// Leaves the latest configuration out of the snapshot: after a compaction nothing else holds it.
        SnapshotForgetsConfig = "snapshot-forgets-config",
            breaks "I10 configurations_overlap", caught_by "raft/membership";

        /// A new leader changes the membership before an entry of its own term has committed (Ongaro,
        /// raft-dev, 2015).
        ChangesBeforeOwnTerm = "changes-before-own-term",
            breaks "I10 configurations_overlap", caught_by "raft/membership_races";

        /// Starts a membership change while another is uncommitted: their majorities may be disjoint.
        TwoChangesInFlight = "two-changes-in-flight",
            breaks "I10 configurations_overlap", caught_by "raft/membership_races";

        /// In a joint configuration, decides by the new majority alone (§6).
        JointNeedsOneMajority = "joint-needs-one-majority",
            breaks "I1 election_safety", caught_by "raft/membership";

        /// Uses a configuration from the time it is committed. It is in force as soon as it is in the log
        /// (§6).
        ConfigAtCommit = "config-at-commit",
            breaks "I10 configurations_overlap", caught_by "raft/membership_races";

        /// Keeps using a configuration whose entry was overwritten.
        ConfigNotRolledBack = "config-not-rolled-back",
            breaks "I10 configurations_overlap", caught_by "raft/membership_races";

        /// Counts learners' copies towards commitment.
        LearnersCount = "learners-count",
            breaks "I6 commit_quorum", caught_by "raft/membership";

        /// Recovers from a log file without dropping the partial record at its end.
        TrustsTornTail = "trusts-torn-tail",
            breaks "D committed_survives", caught_by "raft/power_loss";

        /// Treats everything that recovery reads as durable. It may be in the page cache only.
        TrustsPageCache = "trusts-page-cache",
            breaks "D committed_survives", caught_by "raft/power_loss";

        /// Does not sync the directory after creating or renaming a file, whose name may then be lost.
        ForgetsDirectory = "forgets-directory",
            breaks "D committed_survives", caught_by "raft/power_loss";

        /// Takes an empty directory for that of a new server. After the loss of its disk, the server votes and
        /// acknowledges as if it had promised nothing.
        ReturnsWithoutState = "returns-without-state",
            breaks "I7 votes_survive_crashes", caught_by "raft/swarm";

        /// Ignores the watermark, and so takes a log that was emptied, cut or replaced by an older copy for a complete one.
        TrustsShortLog = "trusts-short-log",
            breaks "D committed_survives", caught_by "raft/swarm";

        /// A leader ignores that a follower lacks entries which it has acknowledged. A server whose whole directory was
        /// restored from a backup then keeps its vote.
        IgnoresForgottenEntries = "ignores-forgotten-entries",
            breaks "D committed_survives", caught_by "raft/old_copy";

        /// Answers a caller with whatever is applied at its command's index, without comparing terms.
        AnswersByIndex = "answers-by-index",
            breaks "linearizable", caught_by "kvraft/old_leader";

        /// A deposed leader does not fail the callers that wait, although nothing may ever be applied at
        /// their indexes.
        ForgetsWaiters = "forgets-waiters",
            breaks "live", caught_by "kvraft/lab_rsm_leader_partition";

        /// The event loop waits for the state machine, which waits for room in the event loop's full queue.
        WaitsForTheMachine = "waits-for-the-machine",
            breaks "live", caught_by "kvraft/crowded_servers";
    } harmless {
        /// Twice as many heartbeats.
        ExtraHeartbeats = "extra-heartbeats", survives "raft/swarm";

        /// At most one entry per AppendEntries.
        SmallBatches = "small-batches", survives "raft/swarm";

        /// All missing entries in one AppendEntries.
        LargeBatches = "large-batches", survives "raft/swarm";

        /// Refuses a second request for a vote that was granted. If the first reply was lost, the next
        /// election decides.
        VotesOnce = "votes-once", survives "raft/swarm";

        /// Decreases nextIndex by one per refusal, as in Figure 2, instead of following the conflict hint.
        NoConflictHints = "no-conflict-hints", survives "raft/swarm";

        /// A leader writes to its own disk before it sends (thesis §10.2.1 does both at once).
        WritesBeforeSending = "writes-before-sending", survives "raft/swarm";

        /// Every read asks a quorum, even if the leader has a lease.
        NeverLeases = "never-leases", survives "raft/swarm";

        /// Every fsync is done twice.
        SyncsTwice = "syncs-twice", survives "raft/swarm";
    }
}
