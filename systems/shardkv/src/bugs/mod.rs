//! Planted bugs of groups, controllers and clerks.

mod controller;
mod protocol;
mod server;

use stormglass_base::known_bugs;

pub(super) use controller::{order_moves, replaces_newer, replaces_posted, transfer_timeout};
pub(super) use protocol::{
    delete, freeze, installs_again, limits, origins, part, rebalance, save, withholds, writes_to_frozen,
};
pub(super) use server::{keep_deleted, replace_handlers};

known_bugs! {
    /// A planted bug. Each rests on a belief that is plausible and wrong.
    "shardkv" Bug {
        /// Assumption: the old group must serve a shard until it is handed over.
        /// Writes that it accepts after the freeze do not move with the shard.
        /// Needs: a write arrives between freeze and delete.
        FrozenTakesWrites = "frozen-takes-writes",
            breaks "K1 one_group_serves", caught_by "shardkv/moves_under_load";

        /// Assumption: a frozen shard does not change, so its old group can answer reads.
        /// The new group may already have accepted writes.
        /// Needs: a clerk with an old configuration reads after a clerk with the new one has written.
        FrozenAnswersGets = "frozen-answers-gets",
            breaks "linearizable", caught_by "shardkv/late_delete";

        /// Assumption: a group can decide when a request arrives whether it serves the key.
        /// The shard may be frozen by the time the write is applied.
        /// Needs: a freeze enters the log before a write that arrived earlier.
        ChecksBeforeTheLog = "checks-before-the-log",
            breaks "K1 one_group_serves", caught_by "shardkv/freeze_among_writes";

        /// Assumption: only data has to move; the record of earlier requests is the old group's business.
        /// Needs: the answer to an append is lost, and the shard moves before the resend.
        RequestsStayBehind = "requests-stay-behind",
            breaks "K3 installed_is_what_was_frozen", caught_by "shardkv/resend_across_a_move";

        /// Assumption: a clerk that is not in the shard's table has sent nothing before.
        /// The table is bounded, and may have dropped the clerk.
        /// Needs: the answer to an append is lost, and other clerks write before the resend.
        ForgottenIsNew = "forgotten-is-new",
            breaks "K9 executed_once", caught_by "shardkv/forgotten_clerks";

        /// Assumption: a write that was sent once, to a shard that has dropped the clerk, was not executed.
        /// The network may have delivered a copy earlier.
        /// Needs: a copy is executed, other clerks write, and then the original message arrives.
        ForgottenIsNotDone = "forgotten-is-not-done",
            breaks "K9 executed_once", caught_by "shardkv/forgotten_clerks";

        /// Assumption: if the shard has dropped the clerk, an earlier message of its put was not installed, and a
        /// refusal is certain.
        /// A copy may have been installed.
        /// Needs: a copy is executed, other clerks write, and then the original message arrives.
        ForgottenPutIsCertain = "forgotten-put-is-certain",
            breaks "K11 refusals_are_certain", caught_by "shardkv/forgotten_clerks";

        /// Assumption: the old group can delete a shard once it has sent the content.
        /// Needs: the message is lost, or the sender dies.
        DeletesFirst = "deletes-first",
            breaks "K4 deleted_after_install", caught_by "shardkv/moves_under_load";

        /// Assumption: the next configuration need not wait for shards that have not arrived yet.
        /// A shard that arrives late may belong to another group by then.
        /// Needs: configurations change faster than shards move.
        AdoptsBeforeSettled = "adopts-before-settled",
            breaks "K5 configurations_are_followed", caught_by "shardkv/fast_configurations";

        /// Assumption: a group must install whatever it receives.
        /// Needs: a copy of an install arrives long after the original.
        InstallsForOldNumbers = "installs-for-old-numbers",
            breaks "K2 old_numbers_change_nothing", caught_by "shardkv/late_copies";

        /// Assumption: installing a shard a second time for the same configuration does no harm.
        /// Clients may have written to it since.
        /// Needs: a copy of an install arrives after a write.
        InstallsTwice = "installs-twice",
            breaks "K2 old_numbers_change_nothing", caught_by "shardkv/late_copies";

        /// Assumption: a repeated freeze may be answered with an empty shard, and a repeated install may replace
        /// the content. Each is harmless if the other is done right.
        /// Together, they replace the shard by an empty one.
        /// Needs: a second controller repeats what the first has done.
        AnswersAgainWithNothing = "answers-again-with-nothing",
            breaks "K2 old_numbers_change_nothing", caught_by "shardkv/controllers_compete";

        /// Assumption: every freeze comes from the current controller.
        /// Needs: a freeze of a replaced controller, or a late copy of one, arrives.
        FreezesForOldNumbers = "freezes-for-old-numbers",
            breaks "K2 old_numbers_change_nothing", caught_by "shardkv/late_copies";

        /// Assumption: every delete comes after the shard has moved to another group.
        /// The shard may have come back since.
        /// Needs: a copy of a delete arrives after that.
        DeletesForOldNumbers = "deletes-for-old-numbers",
            breaks "K2 old_numbers_change_nothing", caught_by "shardkv/late_copies";

        /// Assumption: the leader can send the shard as it has it, and put the freeze into the log afterwards.
        /// A write may enter the log in between.
        /// Needs: a write is accepted between the read and the freeze.
        SendsWithoutTheLog = "sends-without-the-log",
            breaks "K3 installed_is_what_was_frozen", caught_by "shardkv/freeze_among_writes";

        /// Assumption: a snapshot needs only keys and values.
        /// Needs: a server restarts from a snapshot that was taken while a shard was frozen.
        SnapshotForgetsPhase = "snapshot-forgets-phase",
            breaks "K10 snapshots_are_whole", caught_by "shardkv/snapshots_during_moves";

        /// Assumption: the new configuration should be published early, so that clerks know where the shards will
        /// be.
        /// Needs: the controller is slow after publishing.
        PublishesFirst = "publishes-first",
            breaks "K5 configurations_are_followed", caught_by "shardkv/controllers_compete";

        /// Assumption: there is only one controller, so it may replace any configuration that is posted as the
        /// next one.
        /// Needs: two controllers start a change at the same time.
        PostsOverAnother = "posts-over-another",
            breaks "K5 configurations_are_followed", caught_by "shardkv/controllers_compete";

        /// Assumption: the controller that posted a configuration carries it out.
        /// Needs: a controller dies half-way.
        LeavesItToOthers = "leaves-it-to-others",
            breaks "what was posted is carried out", caught_by "shardkv/controllers_die";

        /// Assumption: the current and the next configuration, read one after the other, are one change apart.
        /// Between the two reads, other controllers may have finished one change and posted another.
        /// Needs: a controller recovers while others make changes.
        RecoversAcrossAGap = "recovers-across-a-gap",
            breaks "K4 deleted_after_install", caught_by "shardkv/controllers_compete";

        /// Assumption: a group that does not answer will answer later.
        /// It may have left and been stopped, after another controller finished the change.
        /// Needs: controllers compete, and groups that have left are stopped.
        WaitsForTheGone = "waits-for-the-gone",
            breaks "live", caught_by "shardkv/lab_concurrent_reliable";

        /// Assumption: the configuration that a controller has carried out is the current one.
        /// Other controllers may have carried out the same one and the one after it.
        /// Needs: a controller is delayed before it publishes.
        PublishesThePast = "publishes-the-past",
            breaks "K5 configurations_are_followed", caught_by "shardkv/controllers_compete";

        /// Assumption: a controller that has taken the lease is the only one until it releases the lease, so it
        /// need not renew it, look at the clock, or check what others have stored.
        /// Needs: a change takes longer than the lease.
        TrustsItsLease = "trusts-its-lease",
            breaks "K5 configurations_are_followed", caught_by "shardkv/leases";

        /// Assumption: all clocks run at the same speed, so the holder can use its lease for as long as its
        /// rivals wait.
        /// Needs: the holder's clock is slow, or a rival's fast, and a renewal fails.
        LeaseWithoutDrift = "lease-without-drift",
            breaks "K13 one_controller_works", caught_by "shardkv/leases";

        /// Assumption: the lease starts when the store's answer arrives.
        /// A rival may have seen the stored lease long before.
        /// Needs: the answer is slow.
        LeaseFromReply = "lease-from-reply",
            breaks "K13 one_controller_works", caught_by "shardkv/leases";

        /// Assumption: a controller owns the lease until it releases it, so it may overwrite whatever is stored.
        /// Needs: a controller is delayed for longer than its lease, and another works by then.
        TakesTheLeaseBack = "takes-the-lease-back",
            breaks "K13 one_controller_works", caught_by "shardkv/leases";

        /// Assumption: a controller that waits for a lease counts from its latest look at it.
        /// Only a renewal restarts the wait.
        /// Needs: a controller dies while it holds the lease.
        CountsAnew = "counts-anew",
            breaks "live", caught_by "shardkv/leases_of_the_dead";

        /// Assumption: a refusal by another group than before is certain, because that group has not seen the
        /// put.
        /// The earlier group may have executed the put before the shard moved.
        /// Needs: the answer to a put is lost, and the shard moves before the resend.
        CertainAfterSwitch = "certain-after-switch",
            breaks "K11 refusals_are_certain", caught_by "shardkv/resend_across_a_move";

        /// Assumption: a write that was not answered in time has failed.
        /// It may have been executed, or may be later.
        /// Needs: a clerk gives up.
        TimeoutMeansFailed = "timeout-means-failed",
            breaks "K11 refusals_are_certain", caught_by "shardkv/clients_give_up";

        /// Assumption: the controller need not remember requests, because a second join is refused and a second
        /// move changes nothing.
        /// Another request may have reverted the change in between; and a client whose resend is refused
        /// believes that nothing was done.
        /// Needs: a request to change the configuration is duplicated or sent again.
        ForgetsDecrees = "forgets-decrees",
            breaks "K12 decrees_are_carried_out_once", caught_by "shardkv/copies_of_decrees";

        /// Assumption: a shard that no group serves is empty.
        /// The last group that served it has its content.
        /// Needs: the last group leaves and another joins.
        BeginsAnew = "begins-anew",
            breaks "K7 no_shard_is_lost", caught_by "shardkv/everybody_leaves";

        /// Assumption: versions matter only to conditional puts, so a set need not increment them.
        /// Needs: a key is set twice.
        SetsKeepTheVersion = "sets-keep-the-version",
            breaks "K6 versions_are_a_chain", caught_by "shardkv/moves_under_load";

        /// Assumption: a group that has room for a shard has room for everything written to it.
        /// A shard has to be moved, and is unavailable until it has arrived.
        /// Needs: a shard grows.
        GrowsWithoutBounds = "grows-without-bounds",
            breaks "a shard holds no more than it may", caught_by "shardkv/full_shards";

        /// Assumption: a group that has not answered after the usual timeout did not receive the message.
        /// A large message may still be in flight.
        /// Needs: a large shard moves over a slow connection.
        WaitsAlike = "waits-alike",
            breaks "live", caught_by "shardkv/heavy_shards";

        /// Assumption: any balanced assignment will do, in whatever order a map returns the groups.
        /// Needs: the controller's servers compare their configurations.
        BalanceByMapOrder = "balance-by-map-order",
            breaks "K0 replicas_agree", caught_by "shardkv/lab_controller_agrees";

        /// Assumption: shards can be assigned from scratch whenever a group joins or leaves.
        /// The result is balanced, but nearly every shard moves.
        BalanceAnew = "balance-anew",
            breaks "K8 balanced_with_fewest_moves", caught_by "shardkv/lab_controller_minimal";

        /// Assumption: disks are large, so shards that have moved can stay.
        NeverDeletes = "never-deletes",
            breaks "K5 configurations_are_followed", caught_by "shardkv/lab_challenge1_delete";

        /// Assumption: memory that nothing refers to takes no space.
        /// A snapshot that copies the memory as it is contains deleted shards, too.
        /// Needs: the size of snapshots is checked.
        KeepsTheBytes = "keeps-the-bytes",
            breaks "garbage", caught_by "shardkv/lab_delete_basic";

        /// Assumption: a group should serve nothing while shards move; this is simple and safe.
        /// Needs: a shard never arrives because its old group is down.
        StopsDuringMoves = "stops-during-moves",
            breaks "live", caught_by "shardkv/lab_challenge2_unaffected";

        /// Assumption: a group can wait for all shards of a configuration before it serves the first.
        /// Needs: one of the shards never arrives.
        WaitsForAllShards = "waits-for-all-shards",
            breaks "live", caught_by "shardkv/lab_challenge2_partial";

        /// Assumption: an install is a command like any other.
        /// It is as large as a shard, and the heartbeats behind it are delayed for longer than an election
        /// timeout.
        /// Needs: a large shard moves to a group of three.
        MovesInOnePiece = "moves-in-one-piece",
            breaks "live", caught_by "shardkv/heavy_shards";

        /// Assumption: the parts of a shard arrive in the order in which they were sent.
        /// The network duplicates messages, and senders repeat what is not answered.
        /// Needs: a part arrives twice.
        TakesPartsAsTheyCome = "takes-parts-as-they-come",
            breaks "K2 old_numbers_change_nothing", caught_by "shardkv/shards_in_parts";

        /// Assumption: an incomplete shard need not be in snapshots, because it is sent again.
        /// Parts that were acknowledged are not sent again.
        /// Needs: a server restarts from a snapshot that was taken between two parts.
        SnapshotForgetsParts = "snapshot-forgets-parts",
            breaks "K10 snapshots_are_whole", caught_by "shardkv/shards_in_parts";

        /// Assumption: a transfer that failed can be repeated with the next round of transfers.
        /// A round lasts until its slowest group has timed out, and one of them is down.
        /// Needs: one group elects a leader while another is down, and both are to receive shards.
        HandsOverInRounds = "hands-over-in-rounds",
            breaks "live", caught_by "shardkv/silent_group";

        /// Assumption: whatever answers at the controller's address is the controller.
        /// Needs: the controller restarts without its directory, and groups are joined again.
        FollowsAnyController = "follows-any-controller",
            breaks "K5 configurations_are_followed", caught_by "shardkv/swarm";
    } harmless {
        /// A freeze of a shard that was deleted is answered with an empty shard. The receiver has installed
        /// the real one already, and ignores it.
        FreezesNothing = "freezes-nothing", survives "shardkv/swarm_controllers";

        /// Every install is sent once more after the delete.
        InstallsAgain = "installs-again", survives "shardkv/swarm";

        /// A controller moves the shards in descending order.
        MovesBackwards = "moves-backwards", survives "shardkv/swarm_controllers";

        /// A controller that has taken the lease neither renews it nor looks at the clock. Others may then
        /// work at the same time, which does no harm because steps carry configuration numbers.
        LooksAtItsLeaseOnce = "looks-at-its-lease-once", survives "shardkv/leases";

        /// Every freeze is sent twice.
        FreezesAgain = "freezes-again", survives "shardkv/swarm_controllers";
    }
}
