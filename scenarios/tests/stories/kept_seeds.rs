//! Seeds that once showed a bug in a system, a story or the checker, each with its cause.
//!
//! If a story changes, its seeds mean other runs. Then an entry no longer repeats its bug, but still says
//! what to look for.

use std::process::Command;

use crate::chosen::is_chosen;

/// Story, seed, and the cause of the failure.
const KEPT: [(&str, u64, &str); 53] = [
    (
        "kv/results",
        0,
        "of several new directories above a log only the nearest was synced, so a power loss took acknowledged puts",
    ),
    ("raft/follower_files", 1, "of several new directories above a server's own only the nearest was synced"),
    (
        "mapreduce/bad_checkpoints",
        0,
        "of several new directories above the checkpoint and the output only the nearest was synced",
    ),
    (
        "raft/script_calls",
        0,
        "with a stopped clock and a bound on drift of 100 %, a leader's lease never ended",
    ),
    (
        "kvraft/mixed_writes",
        0,
        "the check of the history took other writes to a key with versioned puts for reads",
    ),
    (
        "shardkv/group_without_servers",
        0,
        "a group without servers could join; the others waited for it forever",
    ),
    (
        "shardkv/too_few_shards",
        0,
        "a controller published a configuration although a group had refused its shard",
    ),
    ("shardkv/directory_outage", 0, "a clerk exceeded its time limit while the directory was silent"),
    (
        "raft/operator",
        603_959_089,
        "a removed voter never learnt that its removal was committed, and kept campaigning",
    ),
    (
        "raft/costs",
        2_269_874_045,
        "a leader ignored a refusal that arrived after the acknowledgement of the request before it; the entries waited for an \
         election timeout",
    ),
    ("kvraft/redirects", 915_005_423, "hints led in a circle, and the client never asked the leader"),
    (
        "shardkv/leader_search",
        0,
        "a clerk never reset its count of failures, so it paused at every third redirect",
    ),
    (
        "mapreduce/task_errors",
        934_297_283,
        "the file of a large part whose fetch broke off stayed on the reducer's disk",
    ),
    (
        "shardkv/turns",
        65,
        "the story counted a group's first election, with a split vote, as time of a change",
    ),
    (
        "kvraft/lab_versioned_snapshot_unreliable_recover_partition_linearizable",
        8584,
        "the story's limit on the size of a log counted the bytes of commands and not those of records; after many partitions the \
         log still had the entries that other leaders had overwritten",
    ),
    (
        "shardkv/swarm",
        6_000_172,
        "a shard had dropped the session of a client; a request that was sent once counted as not executed, although a duplicate \
         of it had been executed and the answer was lost",
    ),
    (
        "kvraft/swarm",
        2018,
        "the checker ran out of memory: it tried every subset of a dozen writes of unknown outcome that no read had seen, before \
         it rejected a wrong order of the other operations",
    ),
    (
        "raft/lab_reliable_churn",
        4,
        "a leader that appends no no-op refused every command as busy, because the entries of earlier terms reached its limit of \
         uncommitted entries; so no entry of its own term could ever commit them",
    ),
    (
        "raft/fsync_fails",
        29,
        "a new term was written after the entries that came with it; a torn write left entries of a term that the server \
         had not recorded",
    ),
    (
        "raft/fsync_fails",
        500_673,
        "the sync of the directory failed after a snapshot was renamed; recovery found the new name in the page cache and synced \
         only the log, so a power loss removed the snapshot and left a log that begins after it",
    ),
    (
        "raft/swarm",
        10_000,
        "a snapshot was installed before the term that came with it was written; a power loss between the two left a \
         snapshot of a term that the server had not recorded",
    ),
    (
        "raft/swarm",
        10_021,
        "the observer reported a second vote in one term: the first one was on disk before a crash, but its reply was never sent, \
         and the server repeated it",
    ),
    (
        "raft/swarm",
        1_781_119_935,
        "a server that had joined made a snapshot of entries before the first configuration in the log, and so one without \
         voters: the initial configuration is in no entry",
    ),
    (
        "mapreduce/swarm",
        564,
        "writing a duplicate of an output's first chunk failed and removed the file while the second chunk was being written; the \
         next chunks left a hole, and the output was published with zeros",
    ),
    (
        "shardkv/controllers_compete",
        14,
        "a controller that recovered read the current configuration before the next one; others carried out one and posted \
         another in between, so it moved shards from a group to itself, and deleted them there",
    ),
    (
        "shardkv/lab_concurrent_reliable",
        0,
        "a controller waited without end for a group that had left, because others had already carried out the change that it was \
         working on",
    ),
    (
        "shardkv/lab_challenge1_delete",
        2,
        "the storage received several snapshots at once, deleted the files that the last one replaced, and left those of the \
         others until the next start",
    ),
    (
        "shardkv/swarm_controllers",
        6,
        "the observer learned that group 1 has all shards when its servers started, after a change that moved no shard had been \
         published",
    ),
    (
        "paxos/old_leader",
        2,
        "a restarted server became the leader and knew fewer decisions than its followers; its first proposals were lost, and it \
         did not repeat them, because the followers knew these slots",
    ),
    (
        "chain/failures",
        2_026_122_489,
        "three servers that joined read the updates in pieces at the same time; each new request replaced the updates that were \
         kept for another, so that none of them ever had all pieces",
    ),
    (
        "chain/failures",
        4_099_440_131_921_443,
        "clients that gave up early left so many updates open that the checker ran out of memory",
    ),
    (
        "farm/swarm",
        188_361_733_362_565,
        "a machine had replaced the manager, but did not learn that its configuration was stored; the former manager went on with its \
         own one, in which nothing could be changed any longer",
    ),
    (
        "mutex/costs",
        4_350_913_182_157_166,
        "all clients were at one member of a large ring, and the story gave them too little time",
    ),
    (
        "memcache/failed_writer",
        4_350_913_182_155_886,
        "the story rounded the time down in which a replica may ask",
    ),
    (
        "ray/failures",
        4_350_913_182_156_091,
        "the control store restarted before a driver had learnt that it had failed; it went on, and got no results from those who knew",
    ),
    (
        "pbft/lying_primary",
        4_350_913_182_155_665,
        "a replica had a false checkpoint of the liar, and refused the true one in the proof of the others; it stayed at its watermark",
    ),
    (
        "bitcoin/selfish_miner",
        4_350_913_182_155_946,
        "a selfish miner kept a block back that another miner had found, too",
    ),
    (
        "bitcoin/swarm",
        4_350_913_182_156_129,
        "the specification expected waiting transactions of a node that had just started",
    ),
    ("swim/joining", 3_948_597_515_482_138, "all members left that knew of one that had left before"),
    (
        "twopc/unusual_values",
        4_350_913_182_159_402,
        "the story counted the answer to a message that was 18 s late",
    ),
    (
        "mutex/contention",
        4_350_913_182_159_567,
        "clients appended equal values at the same time, and the checker ran out of memory",
    ),
    (
        "memcache/swarm",
        4_350_913_182_157_040,
        "the story expected current rows just after the commit of a write that its client had given up",
    ),
    (
        "ray/repeated",
        4_350_913_182_159_854,
        "the story expected a quick result of a task before the failure of its worker was known",
    ),
    ("ray/spread", 4_350_913_182_158_483, "the story allowed too little for chance in the share of a worker"),
    ("sundr/costs", 4_350_913_182_157_260, "the story allowed too little for chance in the number of talks"),
    (
        "sundr/costs",
        4_350_913_182_159_575,
        "the story did not allow for talks of three users during one operation",
    ),
    (
        "dynamo/ring",
        4_350_913_182_159_121,
        "the observer did not count a coordinator that had left the ring, and handed a put off before its answer",
    ),
    (
        "memcache/swarm",
        4_350_913_182_160_530,
        "the story did not wait for the deletes of a cache that had never confirmed one",
    ),
    (
        "quorum/objects",
        4_350_913_182_156_338,
        "a replica whose log had failed took in a late reply, beside its successor",
    ),
    (
        "zookeeper/lagging_server",
        4_350_913_182_159_472,
        "followers waited for an epoch that its leader had given up, and missed each next one",
    ),
    (
        "memcache/costs",
        1_086_624_667_947_123,
        "the story left no time for the lease of a reader that had given up",
    ),
    (
        "chain/failures",
        1_086_624_667_944_999,
        "clients left more updates of one key open than the checker could order",
    ),
    (
        "chain/costs",
        1_086_624_667_945_473,
        "the story allowed too few messages for a failure that took long to repair",
    ),
];

/// Schedule, story, seed, and the cause of the failure, for schedules other than the default.
const KEPT_UNDER: [(&str, &str, u64, &str); 12] = [
    (
        "pos",
        "shardkv/silent_group",
        893,
        "when the schedule became fair, only one of two time limits started again; the clients exceeded the other one a moment \
         later",
    ),
    (
        "pctcp3",
        "mapreduce/zombie_reducer",
        4315,
        "the story let the job fail after ten workers had died during one task; under this schedule, slow workers that exceeded a \
         timeout of one second counted as dead more often than that",
    ),
    (
        "pos",
        "raft/old_leader_returns",
        19_087,
        "the observer reported the loss of a committed entry when a server removed it for a leader of term 6; the leader of term 7 \
         had committed it with a quorum without that server, which did not know of term 7 yet",
    ),
    (
        "pos",
        "kvraft/swarm",
        198,
        "a client reported its write as not executed, because it was sent once and the session had ended; the network had \
         duplicated it, and the duplicate was executed before the session ended",
    ),
    (
        "pctcp3",
        "farm/failures",
        118_625_326_550_968,
        "a machine took the reply of a former manager for one of the present manager, and told that one a time of another clock; it \
         could then rely on the machine for too long",
    ),
    (
        "pctcp3",
        "twopc/swarm",
        1_177_040_271_504_535,
        "a participant whose log had failed carried out one more request, after it had started again",
    ),
    (
        "pos",
        "bitcoin/partition",
        4_350_913_182_156_248,
        "the story expected headers of a chain that had lost meanwhile",
    ),
    (
        "pctcp3",
        "dynamo/carts",
        4_350_913_182_155_623,
        "the story took three equal copies for those of the owners",
    ),
    (
        "pctcp3",
        "dynamo/carts",
        4_350_913_182_155_949,
        "a node told the observer that it had an offered object on disk, which it had only got while it waited for the disk",
    ),
    (
        "pctcp3",
        "memcache/hot_keys",
        4_350_913_182_155_658,
        "the story counted requests that the schedule had caused to be sent again",
    ),
    (
        "pctcp3",
        "chain/swarm",
        4_350_913_182_157_921,
        "a handler of a server whose log had failed showed its old state, after the server had started again",
    ),
    (
        "pctcp3",
        "vmft/swarm",
        4_350_913_182_155_880,
        "the story let the primary fail before it had learnt that the backup had started again without a machine",
    ),
];

#[test]
fn seeds_that_failed_once_pass() {
    let default = KEPT.map(|(story, seed, cause)| ("random", story, seed, cause));
    let built: Vec<_> = stormglass::stories().iter().map(|story| story.system()).collect();
    let is_covered =
        |story: &str| story.split('/').next().is_some_and(|name| built.contains(&name) && is_chosen(name));
    for (schedule, story, seed, cause) in
        default.into_iter().chain(KEPT_UNDER).filter(|kept| is_covered(kept.1))
    {
        let folder = tempfile::tempdir().unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_stormglass"));
        command.args(["run", story, "--seed", &seed.to_string(), "--schedule", schedule]);
        let output = command.current_dir(folder.path()).output().unwrap();
        let out = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(0), "{story}:{seed} once failed: {cause}\n{out}");
    }
}
