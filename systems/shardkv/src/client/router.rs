//! The way from a key to the server that answers for it: the group by the configuration, and the group's leader.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_base::retry::Tries;
use stormglass_base::rsm::{CallOutcome, Client, Reply};
use stormglass_sim::net::rpc::Request;

use super::Directory;
use crate::message::{Config, Gid, NotServed, Shard};
use crate::protocol::shard_of;

/// The outcome of one request to a group.
pub(super) enum GroupReply<T> {
    Executed(T),
    /// The group does not serve the key.
    Elsewhere,
    /// The request was not executed. A copy that the network made of it may have been.
    Refused,
    /// No answer: the request may have been executed, or may be later.
    NoReply,
    /// The request was not executed now. The shard no longer knows whether it was earlier.
    Forgotten {
        /// The number of writes that the shard has executed.
        writes: u64,
    },
}

/// Sends the requests of one clerk to the groups that serve their keys.
#[derive(Debug)]
pub(super) struct Router {
    directory: Directory,
    /// The timeout for an answer of the directory.
    timeout: Duration,
    /// The current configuration and the next one, as far as known.
    configs: Vec<Config>,
    /// The index in `configs` of the configuration by which requests are sent.
    config_index: usize,
    groups: BTreeMap<Gid, (Vec<String>, Client)>,
    last_group: Gid,
    /// The number of consecutive requests without a result.
    failures: usize,
}

impl Router {
    /// Creates a router that finds the configuration in this directory.
    pub(super) fn new(directory: Directory, timeout: Duration) -> Router {
        let (configs, groups) = (Vec::new(), BTreeMap::new());
        Router { directory, timeout, configs, config_index: 0, groups, last_group: 0, failures: 0 }
    }

    /// Returns the group that got the last request.
    pub(super) fn last_group(&self) -> Gid {
        self.last_group
    }

    /// Returns the shard of a key, or `None` before the first configuration is known.
    pub(super) fn shard_of(&self, key: &str) -> Option<Shard> {
        self.configs.first().map(|config| shard_of(key, config.shards.len()))
    }

    /// Sends one request to the group that serves the key, as far as known.
    pub(super) async fn send<T, R>(&mut self, key: &str, request: &R, tries: &Tries) -> GroupReply<T>
    where
        R: Request<Reply = Reply<Result<T, NotServed>>>,
    {
        if self.configs.is_empty() {
            self.read_directory(tries).await;
        }
        let config = self.configs.get(self.config_index).or(self.configs.first());
        let Some((gid, servers)) = config.and_then(|config| config.group_of(key)) else {
            return GroupReply::Elsewhere;
        };
        if servers.is_empty() {
            return GroupReply::Elsewhere;
        }
        self.last_group = gid;
        let known = self.groups.get(&gid).is_some_and(|(known, _)| known == servers);
        if !known {
            self.groups.insert(gid, (servers.to_vec(), Client::new(servers.to_vec())));
        }
        let (_, client) = self.groups.get_mut(&gid).expect("it was inserted if it was missing");
        let reply = match client.call(request, tries.reply()).await {
            CallOutcome::Done(Ok(answer)) => GroupReply::Executed(answer),
            CallOutcome::Done(Err(NotServed::WrongGroup)) => GroupReply::Elsewhere,
            CallOutcome::Done(Err(NotServed::Forgotten { writes })) => GroupReply::Forgotten { writes },
            CallOutcome::Done(Err(NotServed::Old)) | CallOutcome::Silence => GroupReply::NoReply,
            CallOutcome::Refused => GroupReply::Refused,
        };
        if !matches!(reply, GroupReply::Refused | GroupReply::NoReply) {
            self.failures = 0;
        }
        reply
    }

    /// Chooses the target of the next request, and pauses if all of them have been tried. Returns `false` if
    /// no time is left.
    pub(super) async fn prepare_retry<T>(
        &mut self,
        key: &str,
        reply: &GroupReply<T>,
        tries: &mut Tries,
    ) -> bool {
        if let GroupReply::Forgotten { .. } = reply {
            return !tries.are_over();
        }
        let servers = self.groups.values().map(|(servers, _)| servers.len()).max().unwrap_or(1);
        if !matches!(reply, GroupReply::Elsewhere) {
            self.failures += 1;
            if !self.failures.is_multiple_of(servers.max(1)) {
                return !tries.are_over();
            }
        } else if self.config_index + 1 < self.configs.len() {
            // The next group may already serve the key.
            self.config_index += 1;
            return !tries.are_over();
        }
        let known = std::mem::take(&mut self.configs);
        self.read_directory(tries).await;
        if self.configs.is_empty() {
            self.configs = known;
            return tries.pause().await && !tries.are_over();
        }
        if matches!(reply, GroupReply::Elsewhere) {
            let owner = |config: &Config| config.group_of(key).map(|(gid, _)| gid);
            let was_tried = |config: &Config| owner(config) == Some(self.last_group);
            self.config_index = usize::from(self.configs.len() > 1 && was_tried(&self.configs[0]));
            if self.configs != known {
                return !tries.are_over();
            }
        }
        tries.pause().await && !tries.are_over()
    }

    /// Reads the current configuration and the next one.
    async fn read_directory(&mut self, tries: &Tries) {
        self.configs = self.directory.ask(self.timeout, tries.left()).await;
        self.config_index = 0;
    }
}
