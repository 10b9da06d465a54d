//! MapReduce: its stories and the command `mapreduce`.

mod cluster;
mod command;
mod coordinator;
mod encodings;
mod local_workers;
mod progress;
mod resumption;
mod stories;
mod token;
mod word_apps;
mod worker;

use stormglass_kit::System;
use stormglass_mapreduce::bugs::Bug;

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new("mapreduce", "MapReduce over files, on workers that may crash", stories::stories)
        .bugs::<Bug>()
        .command::<command::MapReduce>("Run map and reduce tasks over files, with worker processes")
        .cluster(cluster::cluster)
        .cluster_tests(&["mapreduce/swarm"])
        .known_failure("a reducer's partial output is visible under the final file name", "writes-final-name")
}
