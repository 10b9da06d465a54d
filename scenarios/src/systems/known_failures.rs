//! The failure for which each system is best known, or the problem that it solves.

use super::{PlantedBug, System};

/// By system: the failure, and the planted bug that shows it.
const KNOWN_FAILURES: [(&str, &str, &str); 31] = [
    ("bitcoin", "of two chains, the longer one counts, although less work is in it", "counts-blocks"),
    ("chain", "a head answers with an update that is never committed", "answers-from-head"),
    ("chardonnay", "a transaction holds its locks while it reads from a disk", "skips-the-dry-run"),
    ("counter", "a request whose reply was lost is counted twice", "counts-resends"),
    ("dfs", "a client reads its copy of a file that another one has changed", "breaks-late"),
    ("dynamo", "something that was put into a shopping cart is lost", "last-write-wins"),
    ("dynamodb", "an older transaction overwrites a newer one", "forgets-deletions"),
    ("farm", "two transactions read what the other one writes", "skips-validation"),
    ("gfs", "two servers lead the writes to a chunk", "grants-early"),
    ("grove", "a server that was replaced answers reads", "ignores-leases"),
    ("kv", "two clients hold the same lock", "maybe-takes-lock"),
    ("kvonce", "an append whose reply was lost is executed twice", "appends-again"),
    ("kvraft", "a leader that was deposed without knowing it answers reads", "reads-locally"),
    ("lambda", "a function reads what a damaged cache returns", "trusts-caches"),
    ("mapreduce", "the output of a worker that was given up is in the result", "writes-final-name"),
    ("memcache", "a row that was read before a write stays in the cache", "sets-without-lease"),
    ("mutex", "a client that was paused writes after another one has entered", "accepts-old-entries"),
    ("paxos", "two leaders interrupt each other again and again", "retries-at-once"),
    ("pbft", "replicas believe what a lying primary proposes", "trusts-primary"),
    ("quorum", "a read returns an older value than the read before it", "never-writes-back"),
    ("raft", "an entry is lost that was committed because a majority had it (figure 8)", "commits-old-terms"),
    ("ray", "an object is freed that another worker still needs", "borrows-late"),
    ("shardkv", "a write to a shard that moves is lost", "frozen-takes-writes"),
    ("snapshots", "money is counted twice, or not at all", "records-late"),
    ("spanner", "a transaction does not see one that had ended before", "skips-commit-wait"),
    ("sundr", "a server takes back what a user has written", "forgets-own-version"),
    ("swim", "a member that is alive is taken for failed", "confirms-at-once"),
    ("transport", "a call is executed twice after a restart of the server", "ignores-incarnation"),
    ("twopc", "a participant aborts a transaction that another one commits", "decides-alone"),
    ("vmft", "two hosts run the same machine", "ignores-flag"),
    ("zookeeper", "a server without the last transactions leads, and they are lost", "elects-by-id"),
];

/// Returns the best-known failure of a system, and the planted bug that shows it.
pub(crate) fn known_failure(system: &System) -> Option<(&'static str, &PlantedBug)> {
    let (_, failure, bug) = KNOWN_FAILURES.iter().find(|(name, ..)| *name == system.name)?;
    Some((failure, system.bugs.iter().find(|known| known.name == *bug)?))
}
