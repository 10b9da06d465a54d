//! The commands of the scripts.

use std::error::Error;
use std::fmt::Write as _;
use std::time::Duration;

use bytes::Bytes;
use goldenscript::{Context, Runner};

use super::cluster::{Cluster, Message, disk};
use super::parse::{Fields, Numbers, parse_message};
use super::{config, trace, voters};
use crate::bugs::Bugs;
use crate::message::ServerId;
use crate::protocol::{Change, Input, ReadProof, Role};

#[derive(goldenscript::Command)]
pub(super) enum Command {
    /// Removes all servers and restores the default settings.
    Reset,
    /// Changes settings of the servers that are started afterwards.
    Set(#[arg(key, many)] Fields),
    /// Starts servers 1 to `count` with empty disks.
    Cluster {
        count: u64,
    },
    /// Starts a server whose disk has a term and a log with entries of these terms.
    Start {
        id: ServerId,
        #[arg(key)]
        voters: Option<Numbers>,
        #[arg(key, optional)]
        term: u64,
        #[arg(key, optional)]
        log: Numbers,
    },
    /// Starts a server again with what is on its disk.
    Restart {
        id: ServerId,
    },
    /// Stops a server. What is not on its disk is lost.
    Crash {
        id: ServerId,
    },
    /// Delays all further writes of a server until `sync`.
    Stall {
        id: ServerId,
    },
    /// Completes the delayed writes of a server.
    Sync {
        id: ServerId,
    },
    /// Lets milliseconds pass. Timers expire; messages stay on their way.
    Wait {
        millis: f64,
    },
    /// Lets time pass until the next timer of a server expires.
    Tick {
        id: ServerId,
    },
    /// Lets the election timer of a server expire, long after any leader was heard.
    Campaign {
        id: ServerId,
    },
    /// Elects a server by the votes of others, which need not exist.
    Elect {
        id: ServerId,
        voters: Vec<ServerId>,
    },
    /// Delivers all messages, or those from one server to another, and the replies between the two.
    Deliver {
        from: Option<ServerId>,
        to: Option<ServerId>,
    },
    /// Loses the messages from one server to another.
    Lose {
        from: ServerId,
        to: ServerId,
    },
    /// Duplicates the messages from one server to another. The copies arrive after `release`.
    Copy {
        from: ServerId,
        to: ServerId,
    },
    Release,
    /// Loses all messages from and to these servers.
    Isolate {
        ids: Vec<ServerId>,
    },
    Heal,
    /// Delivers a message of a server that need not exist.
    Receive {
        to: ServerId,
        from: ServerId,
        kind: String,
        #[arg(key, many, optional)]
        fields: Fields,
    },
    /// Reports to a server that another did not answer in time.
    Silence {
        id: ServerId,
        from: ServerId,
    },
    Propose {
        id: ServerId,
        commands: Vec<String>,
    },
    Read {
        id: ServerId,
        #[arg(key, optional)]
        lease: bool,
    },
    AddLearner {
        id: ServerId,
        server: ServerId,
    },
    Promote {
        id: ServerId,
        server: ServerId,
    },
    Remove {
        id: ServerId,
        server: ServerId,
    },
    Replace {
        id: ServerId,
        voters: Vec<ServerId>,
    },
    Transfer {
        id: ServerId,
        to: Option<ServerId>,
    },
    Snapshot {
        id: ServerId,
    },
    /// Prints when the next timer of a server expires.
    Timer {
        id: ServerId,
    },
    /// Prints the state of these servers, or of all.
    Status {
        #[arg(optional)]
        ids: Vec<ServerId>,
    },
}

/// Executes a script, with planted bugs if there are any.
pub(super) struct Script {
    cluster: Cluster,
    copies: Vec<Message>,
}

impl Script {
    pub(super) fn new(bugs: Bugs) -> Script {
        Script { cluster: Cluster::new(config(0, bugs)), copies: Vec::new() }
    }

    fn set(&mut self, fields: &Fields) -> Result<(), Box<dyn Error>> {
        let config = &mut self.cluster.config;
        for (name, value) in fields {
            match name.as_str() {
                "pre_vote" => config.pre_vote = value.parse()?,
                "noop" => config.noop = value.parse()?,
                "uncommitted" => config.uncommitted = value.parse()?,
                _ => return Err(format!("unknown setting {name}").into()),
            }
        }
        Ok(())
    }

    fn status(&self, id: ServerId) -> String {
        let (raft, status) = (self.cluster.raft(id), self.cluster.raft(id).status());
        let role = match status.role {
            Role::Follower => "follows",
            Role::PreCandidate => "asks for pre-votes",
            Role::Candidate => "is a candidate",
            Role::Leader => "leads",
        };
        let leader = status.leader.filter(|_| status.role == Role::Follower);
        let leader = leader.map_or(String::new(), |leader| format!(" n{leader}"));
        let entry = |index| raft.log.term_at(index).map(|term| format!(" {index}@{term}"));
        let log: String = (status.first_index..=status.last_index).filter_map(entry).collect();
        let snapshot =
            if status.snapshot > 0 { format!(" snapshot={}", status.snapshot) } else { String::new() };
        let peers = raft.leader_state.iter().flat_map(|state| &state.peers);
        let matches: String =
            peers.map(|(peer, progress)| format!(" n{peer}={}", progress.match_index)).collect();
        let matches = if matches.is_empty() { matches } else { format!(" match=[{}]", matches.trim_start()) };
        format!(
            "n{id} {role}{leader} term={} commit={}{snapshot} log=[{}]{matches} applied=[{}] {}",
            status.term,
            status.commit,
            log.trim_start(),
            self.cluster.applied(id).join(" "),
            trace::configuration(raft.configuration())
        )
    }

    fn execute(&mut self, command: &Command) -> Result<(), Box<dyn Error>> {
        let cluster = &mut self.cluster;
        let between =
            |from: ServerId, to: ServerId| move |message: &Message| (message.from, message.to) == (from, to);
        match command {
            Command::Reset => *self = Script::new(cluster.config.bugs),
            Command::Set(fields) => self.set(fields)?,
            Command::Cluster { count } => {
                (1..=*count).for_each(|id| cluster.start(id, Some(disk(voters(1..=*count), 0, &[]))));
            }
            Command::Start { id, voters: ids, term, log } => {
                let ids = ids.clone().map_or(vec![1, 2, 3], |Numbers(ids)| ids);
                cluster.start(*id, Some(disk(voters(ids), *term, &log.0)));
            }
            Command::Restart { id } => cluster.start(*id, None),
            Command::Crash { id } => cluster.crash(*id),
            Command::Stall { id } => _ = cluster.stalled.insert(*id),
            Command::Sync { id } => cluster.sync(*id),
            Command::Wait { millis } => cluster.wait(Duration::from_nanos((millis * 1e6) as u64)),
            Command::Tick { id } => cluster.tick(*id),
            Command::Campaign { id } => cluster.campaign(*id),
            Command::Elect { id, voters } => cluster.elect(*id, voters),
            Command::Deliver { from: Some(from), to: Some(to) } => {
                let (there, back) = (between(*from, *to), between(*to, *from));
                cluster.deliver(|message| there(message) || back(message));
            }
            Command::Deliver { .. } => cluster.deliver(|_| true),
            Command::Lose { from, to } => cluster.messages.retain(|message| !between(*from, *to)(message)),
            Command::Copy { from, to } => {
                let chosen = cluster.messages.iter().filter(|message| between(*from, *to)(message));
                self.copies.extend(chosen.cloned());
            }
            Command::Release => cluster.messages.extend(self.copies.drain(..)),
            Command::Isolate { ids } => cluster.isolated.extend(ids),
            Command::Heal => cluster.isolated.clear(),
            Command::Receive { to, from, kind, fields } => {
                let body = parse_message(kind, fields, cluster.round(*to))?;
                cluster.messages.push_back(Message { from: *from, to: *to, body });
                cluster.deliver(between(*from, *to));
            }
            Command::Snapshot { id } => cluster.snapshot(*id),
            call => self.call(call),
        }
        Ok(())
    }

    /// Passes a call of a client or operator to a server.
    fn call(&mut self, command: &Command) {
        let ticket = 0;
        let change = |change| Input::Change { ticket, change };
        let (id, input) = match command {
            Command::Propose { id, commands } => {
                for command in commands {
                    let command = Bytes::from(command.clone());
                    self.cluster.step(*id, Input::Propose { ticket, command }, None);
                }
                return;
            }
            Command::Read { id, lease } => {
                let proof = if *lease { ReadProof::Lease } else { ReadProof::Quorum };
                (id, Input::Read { ticket, proof })
            }
            Command::AddLearner { id, server } => (id, change(Change::AddLearner(*server))),
            Command::Promote { id, server } => (id, change(Change::Promote(*server))),
            Command::Remove { id, server } => (id, change(Change::Remove(*server))),
            Command::Replace { id, voters } => {
                (id, change(Change::Replace(voters.iter().copied().collect())))
            }
            Command::Transfer { id, to } => (id, Input::Transfer { ticket, to: *to }),
            Command::Silence { id, from } => (id, Input::Silence(*from)),
            _ => return,
        };
        self.cluster.step(*id, input, None);
    }
}

impl Runner for Script {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> Result<String, Box<dyn Error>> {
        self.execute(command)?;
        let mut output = self.cluster.take_trace();
        match command {
            Command::Timer { id } => {
                writeln!(output, "the timer of n{id} expires in {} ms", self.cluster.timer(*id).as_millis())?;
            }
            Command::Status { ids } => {
                let chosen = if ids.is_empty() { self.cluster.ids() } else { ids.clone() };
                for id in chosen {
                    writeln!(output, "{}", self.status(id))?;
                }
            }
            _ => {}
        }
        Ok(output)
    }
}
