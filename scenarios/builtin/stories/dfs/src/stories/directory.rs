//! Clients create, rename and remove the same files, one after the other. Each sees at once what the others have done.

use std::collections::BTreeMap;

use stormglass_dfs::client::{Caching, Client};
use stormglass_dfs::message::Action;
use stormglass_harness::{Stage, Story};

use super::cluster::Cluster;

const PATHS: [&str; 3] = ["a", "", "b/c"];

pub(super) fn story() -> Story {
    Story::new(
        "dfs/directory",
        "All clients see at once which files another one has created, renamed or removed, also after a restart",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::without_history(&stage));
    let stream = world.stream("workload");
    let path = || PATHS[stream.below(PATHS.len() as u64) as usize];
    let mut clients: Vec<Client> = [Caching::Promises, Caching::Promises, Caching::Asks]
        .map(|caching| cluster.client(caching, None))
        .into();
    let mut files = BTreeMap::new();
    for number in 0..30 {
        if stream.below(10) == 0 && stage.fault_enabled("restart") {
            world.crash(cluster.server);
            world.restart(cluster.server);
        }
        let (path, action) = match stream.below(6) {
            0 => (path(), Action::Create),
            1 => (path(), Action::Remove),
            2 | 3 => (path(), Action::Rename(path().to_owned())),
            _ => (path(), Action::Write(number.to_string())),
        };
        let client = stream.below(clients.len() as u64) as usize;
        let is_done = clients[client].change(path, action.clone()).await;
        let expected = execute(&mut files, path, &action);
        stage.claim(is_done == Ok(expected), "an action has the result that it should", || {
            format!("{action:?} of {path:?}: {is_done:?} instead of {expected}")
        });
        for (reader, client) in clients.iter().enumerate() {
            for path in PATHS {
                let (found, expected) = (client.read(path).await, files.get(path).cloned());
                stage.claim(found == Ok(expected.clone()), "clients see what others have done", || {
                    format!("after {action:?}, client {reader} found {found:?} in {path:?} instead of {expected:?}")
                });
            }
        }
    }
}

/// Executes an action as a directory without faults does. Returns whether it is possible.
fn execute(files: &mut BTreeMap<String, String>, path: &str, action: &Action) -> bool {
    match action {
        Action::Write(content) => {
            files.insert(path.to_owned(), content.clone());
            true
        }
        Action::Create => {
            let is_new = !files.contains_key(path);
            files.entry(path.to_owned()).or_default();
            is_new
        }
        Action::Remove => files.remove(path).is_some(),
        Action::Rename(to) => {
            let moved = files.remove(path);
            let is_possible = moved.is_some();
            files.extend(moved.map(|content| (to.clone(), content)));
            is_possible
        }
    }
}
