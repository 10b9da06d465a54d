//! The file server and the clients of a story.

use std::ops::Deref;
use std::time::Duration;

use stormglass_base::retry::Retry;
use stormglass_dfs::bugs::Bug;
use stormglass_dfs::client::{Caching, Client};
use stormglass_dfs::message::Action;
use stormglass_dfs::server;
use stormglass_dfs::spec::{self, Ghost};
use stormglass_harness::Stage;
use stormglass_kit as kit;
use stormglass_kit::{ClientHandle, start_server};
use stormglass_sim::NodeId;
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;

/// The processes of one run.
pub(super) struct Cluster {
    base: kit::Cluster<Ghost, Bug>,
    pub(super) server: NodeId,
}

impl Deref for Cluster {
    type Target = kit::Cluster<Ghost, Bug>;

    fn deref(&self) -> &Self::Target {
        &self.base
    }
}

impl Cluster {
    /// Starts the server. All properties of `spec` are checked after every step, and the history of the clients at the end: they only
    /// read and write.
    pub(super) fn new(stage: &Stage) -> Cluster {
        let cluster = Cluster::without_history(stage);
        cluster.check_history(spec::linearizable);
        cluster
    }

    /// Does the same as [`new`](Cluster::new), but does not check the history.
    pub(super) fn without_history(stage: &Stage) -> Cluster {
        let base = kit::Cluster::new(stage);
        let config = server::Config {
            compact_after: 2000,
            bugs: base.bugs,
            probe: base.probe.clone(),
            ..Default::default()
        };
        let server = start_server(stage.world(), "server", config, server::run);
        Cluster { base, server }
    }

    /// Creates a client, which waits for an operation for `patience`, or without end.
    pub(super) fn client(&self, caching: Caching, patience: Option<Duration>) -> Client {
        let retry = Retry { patience, ..Retry::default() };
        Client::new("server:7000".into(), caching, retry, self.bugs, self.probe.clone())
    }

    /// Starts a client, which reads and writes some files that all clients have, and changes its own ones.
    pub(super) fn work(&self, caching: Caching, files: u64, count: u64) {
        let (probe, bugs, retry) = (self.probe.clone(), self.bugs, self.some_retry());
        self.clients.start(move |handle| async move {
            let client = Client::new("server:7000".into(), caching, retry, bugs, probe);
            work(&handle, client, files, count).await;
        });
    }
}

async fn work(handle: &ClientHandle, mut client: Client, files: u64, count: u64) {
    for _ in handle.steps(0..count) {
        sleep(Duration::from_millis(below(100))).await;
        let path = kit::values::KEYS[below(files) as usize];
        match below(8) {
            0 | 1 => {
                let content = kit::values::value(&format!("{}.{}", handle.name(), handle.next_number()));
                _ = handle.perform(format!("write of {path:?}"), client.write(path, &content)).await;
            }
            2 => change_own_file(handle, &mut client).await,
            _ => _ = handle.perform(format!("read of {path:?}"), client.read(path)).await,
        }
    }
}

/// Creates a file that no other client knows, renames and removes it. Each call is possible once.
async fn change_own_file(handle: &ClientHandle, client: &mut Client) {
    let path = format!("{}/{}", handle.name(), handle.next_number());
    let moved = format!("{path}.moved");
    for (path, action) in
        [(&path, Action::Create), (&path, Action::Rename(moved.clone())), (&moved, Action::Remove)]
    {
        let text = format!("{action:?} of {path:?}");
        match handle.perform(text.clone(), client.change(path, action)).await {
            Ok(is_done) => {
                let claim = "each call has the result of its first execution";
                handle.stage().claim(is_done, claim, || format!("{text} was refused, although it is valid"));
            }
            // It may be executed later, or never.
            Err(_) => return,
        }
    }
}
