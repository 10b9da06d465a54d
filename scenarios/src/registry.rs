//! The list of built-in systems, from which the command line, the tests and the tables of bugs come.

use stormglass_harness::Story;

/// Takes a line for each system: its name, the feature that is named after its crate of stories, and that crate.
macro_rules! registry {
    ($($name:literal $feature:literal $stories:ident,)+) => {
        /// Returns the systems of this build.
        #[cfg(feature = "stormglass-kit")]
        pub(crate) fn systems() -> Vec<stormglass_kit::System> {
            vec![$(#[cfg(feature = $feature)] $stories::system(),)+]
        }

        /// Returns whether this is the name of a built-in system that this build leaves out.
        pub(crate) fn is_left_out(name: &str) -> bool {
            $(name == $name && cfg!(not(feature = $feature)))||+
        }
    };
}

registry! {
    "counter" "stormglass-stories-counter" stormglass_stories_counter,
    "kv" "stormglass-stories-kv" stormglass_stories_kv,
    "kvonce" "stormglass-stories-kvonce" stormglass_stories_kvonce,
    "raft" "stormglass-stories-raft" stormglass_stories_raft,
    "kvraft" "stormglass-stories-kvraft" stormglass_stories_kvraft,
    "mapreduce" "stormglass-stories-mapreduce" stormglass_stories_mapreduce,
    "shardkv" "stormglass-stories-shardkv" stormglass_stories_shardkv,
    "paxos" "stormglass-stories-paxos" stormglass_stories_paxos,
    "twopc" "stormglass-stories-twopc" stormglass_stories_twopc,
    "chain" "stormglass-stories-chain" stormglass_stories_chain,
    "zookeeper" "stormglass-stories-zookeeper" stormglass_stories_zookeeper,
    "grove" "stormglass-stories-grove" stormglass_stories_grove,
    "gfs" "stormglass-stories-gfs" stormglass_stories_gfs,
    "spanner" "stormglass-stories-spanner" stormglass_stories_spanner,
    "farm" "stormglass-stories-farm" stormglass_stories_farm,
    "chardonnay" "stormglass-stories-chardonnay" stormglass_stories_chardonnay,
    "dynamodb" "stormglass-stories-dynamodb" stormglass_stories_dynamodb,
    "vmft" "stormglass-stories-vmft" stormglass_stories_vmft,
    "dfs" "stormglass-stories-dfs" stormglass_stories_dfs,
    "lambda" "stormglass-stories-lambda" stormglass_stories_lambda,
    "ray" "stormglass-stories-ray" stormglass_stories_ray,
    "transport" "stormglass-stories-transport" stormglass_stories_transport,
    "swim" "stormglass-stories-swim" stormglass_stories_swim,
    "quorum" "stormglass-stories-quorum" stormglass_stories_quorum,
    "dynamo" "stormglass-stories-dynamo" stormglass_stories_dynamo,
    "pbft" "stormglass-stories-pbft" stormglass_stories_pbft,
    "bitcoin" "stormglass-stories-bitcoin" stormglass_stories_bitcoin,
    "sundr" "stormglass-stories-sundr" stormglass_stories_sundr,
    "mutex" "stormglass-stories-mutex" stormglass_stories_mutex,
    "memcache" "stormglass-stories-memcache" stormglass_stories_memcache,
    "snapshots" "stormglass-stories-snapshots" stormglass_stories_snapshots,
}

/// Returns every built-in story of this build, system by system, with the bugs that it must catch and the harmless
/// variants that it must not report.
pub fn stories() -> Vec<Story> {
    #[cfg(feature = "stormglass-kit")]
    return stormglass_kit::stories(&systems());
    #[cfg(not(feature = "stormglass-kit"))]
    Vec::new()
}

#[cfg(all(test, feature = "systems"))]
mod tests {
    /// A bug without its story would never be planted.
    #[test]
    fn every_bug_has_its_story() {
        let stories = super::stories();
        for bug in super::systems().iter().flat_map(|system| &system.bugs) {
            assert!(
                stories.iter().any(|story| story.name() == bug.story),
                "{}: no story {}",
                bug.name,
                bug.story
            );
        }
    }
}
