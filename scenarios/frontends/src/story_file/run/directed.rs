//! Directs a request to one server, although adapters choose their servers themselves.
//!
//! An adapter that names several servers of a group gets a second process, in which one server takes the place of all.
//! It may ask the wrong shard, so its answers stay out of the history, except in the search for a second leader.

use std::time::Duration;

use stormglass_harness::cluster::PartialOutages;
use stormglass_harness::internal::cluster::ProbeLog;
use stormglass_harness::internal::recovery::{Participant, ProbeDepth, ProbeScope};
use stormglass_sim::NodeId;
use stormglass_sim::process::{Job, Stream};
use stormglass_sim::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use stormglass_sim::time::timeout;

use super::Run;
use crate::story_file::member::Member;
use crate::story_file::mentions::{Mention, mentions};
use crate::story_file::operations::object_of;
use crate::story_file::placeholders::{Host, address_of};
use crate::story_file::replicas::stem;

fn hosts(run: &Run) -> Vec<Host> {
    run.setup.nodes.iter().map(|node| node.host.clone()).collect()
}

fn fill(run: &Run, adapter: &Member, text: &str) -> String {
    run.setup.settings.fill(text, &adapter.settings, &run.stage)
}

/// Returns the positions of the servers that an adapter names, or else of the one on which it runs.
pub(super) fn servers_of(run: &Run, adapter: &Member) -> Vec<usize> {
    let (hosts, texts) = (hosts(run), adapter.run.arguments.iter().chain(adapter.environment.values()));
    let named = Vec::from_iter(texts.flat_map(|text| mentions(&fill(run, adapter, text), &hosts)));
    let is_used =
        |at: &usize| named.iter().any(|it| it.node == *at) || named.is_empty() && adapter.on == Some(*at);
    (0..hosts.len()).filter(is_used).collect()
}

/// Returns whether two servers can stand in for each other in the arguments of an adapter.
fn are_alike(run: &Run, one: usize, other: usize) -> bool {
    let (nodes, groups) = (&run.setup.nodes, &run.setup.replicas.groups);
    groups[one] == groups[other]
        || nodes[one].run.name == nodes[other].run.name && stem(&nodes[one]) == stem(&nodes[other])
}

/// Returns the adapters, and the servers that they can be made to ask.
pub(super) fn scope<'a>(run: &Run, adapters: impl Iterator<Item = &'a Member>, keep: ProbeLog) -> ProbeScope {
    let name = |at: &usize| run.setup.nodes[*at].host.name.clone();
    // A write to the wrong shard is only harmless if no read follows.
    let may_write = keep == ProbeLog::InTrace && run.setup.strictness.policy() != PartialOutages::Warn;
    let mut scope = ProbeScope::default();
    for adapter in adapters {
        let (client, used) = (&adapter.host.name, servers_of(run, adapter));
        let servers = if used.is_empty() { vec![client.clone()] } else { used.iter().map(name).collect() };
        scope.clients.push(Participant { servers, ..Participant::new(client, client) });
        for server in &used {
            let depth = match used.iter().filter(|other| are_alike(run, *server, **other)).count() {
                _ if used.len() == 1 => ProbeDepth::Replies,
                1 => continue,
                // A shard may treat a request for the key of another as a bug.
                _ if run.setup.replicas.are_ruled_out => continue,
                _ if may_write => ProbeDepth::Writes,
                _ => ProbeDepth::Reads,
            };
            if scope.servers.iter().all(|known| known.name != name(server)) {
                scope.servers.push(Participant { depth, ..Participant::new(&name(server), client) });
            }
        }
    }
    scope
}

/// A second process of an adapter, which knows only one server of a group.
pub(super) struct Directed {
    job: Job,
    /// The lines that it prints, and `None` at its end.
    lines: UnboundedReceiver<Option<Vec<u8>>>,
}

impl Directed {
    /// Starts it on the adapter's node.
    pub(super) fn start(run: &Run, adapter: &Member, host: NodeId, server: usize) -> Directed {
        let hosts = hosts(run);
        let rewrite = |text: &String| {
            let mut text = fill(run, adapter, text);
            for Mention { bytes, node } in mentions(&text, &hosts).into_iter().rev() {
                if are_alike(run, node, server) {
                    let is_name = text[bytes.clone()] == hosts[node].name;
                    let new = if is_name {
                        hosts[server].name.clone()
                    } else {
                        address_of(&hosts, server).to_string()
                    };
                    text.replace_range(bytes, &new);
                }
            }
            text
        };
        let (sender, lines) = unbounded_channel();
        let ends = sender.clone();
        let program = adapter.rewritten_program(&adapter.run, &rewrite).piped_stdin();
        let program = program.on_exit(move |_| _ = ends.send(None)).on_line(move |stream, line| {
            if let Some(line) = object_of(line).filter(|_| stream == Stream::Stdout) {
                _ = sender.send(Some(line.to_vec()));
            }
        });
        run.world.restart(host);
        Directed { job: run.world.run_on(host, program), lines }
    }

    /// Returns the answer to one operation, and ends the process, so that it keeps no connection or lock.
    pub(super) async fn ask(mut self, operation: &serde_json::Value, limit: Duration) -> Option<Vec<u8>> {
        self.job.write_stdin(format!("{operation}\n"));
        let answer = timeout(limit, self.lines.recv()).await;
        self.job.kill();
        answer.ok()??
    }
}
