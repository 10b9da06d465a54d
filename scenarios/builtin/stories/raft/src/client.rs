//! `stormglass client raft`: appends to the list and reads it, and administers the cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::{Args, Subcommand};
use stormglass_base::probe::Operation;
use stormglass_checker::models::append_list::AppendList;
use stormglass_harness::internal::{CommandResult, print_line};
use stormglass_kit::Execute;
use stormglass_kit::client::{NO, Replicas, UNKNOWN, print_result};
use stormglass_kit::load::{self, Load, Worker, recorder};
use stormglass_raft::admin::{self, Inspect, Order, OrderError};
use stormglass_raft::list::client::{self, AppendError, Clerk};
use stormglass_raft::message::{Configuration, ServerId};
use stormglass_raft::server::Status;
use stormglass_raft::spec::{self, Op, Outcome, Probe};
use stormglass_sim::net::rpc;
use stormglass_sim::rand::chance;
use stormglass_sim::{Ratio, real};

#[derive(Args)]
pub(crate) struct Client {
    #[command(flatten)]
    replicas: Replicas,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Append a value to the list, exactly once
    Append {
        /// The value
        value: String,
    },
    /// Print the list, one value per line
    Read {
        /// Rely on the leader's lease instead of asking a quorum
        #[arg(long)]
        lease: bool,
    },
    /// Run many clients at once, and record a history that `stormglass check` can check
    Load {
        /// Percentage of operations that read the whole list
        #[arg(long, value_name = "PERCENT", default_value_t = 5, value_parser = clap::value_parser!(u64).range(0..=100))]
        reads: u64,
        #[command(flatten)]
        load: Load,
    },
    /// Print the state of each server: its role, term, log and snapshot
    Status,
    /// Print the members of the cluster, or change them
    Members {
        #[command(subcommand)]
        change: Option<Members>,
    },
    /// Transfer leadership to another server
    Transfer {
        /// Number of the new leader; by default the server whose log is most up to date
        to: Option<ServerId>,
    },
    /// Make a snapshot on every server
    Snapshot,
}

#[derive(Subcommand)]
enum Members {
    /// Add a server that was started with --join; it receives the log, but has no vote yet
    Add {
        /// Number of the server
        id: ServerId,
    },
    /// Give a vote to an added server that has caught up
    Promote {
        /// Number of the server
        id: ServerId,
    },
    /// Remove a server
    Remove {
        /// Number of the server
        id: ServerId,
    },
    /// Replace all voters at once, by joint consensus
    Set {
        /// Numbers of the new voters: 1,2,4
        #[arg(required = true, value_delimiter = ',')]
        ids: Vec<ServerId>,
    },
}

impl Execute for Client {
    fn execute(self) -> CommandResult {
        real::block_on(async {
            match &self.command {
                Command::Append { value } => self.append(value).await,
                Command::Read { lease } => self.read(*lease).await,
                Command::Load { reads, load } => self.load(Ratio::percent(*reads), load).await,
                Command::Status => self.status().await,
                Command::Members { change: None } => self.members().await,
                Command::Members { change: Some(change) } => self.order(&change.order()).await,
                Command::Transfer { to } => self.order(&Order::Transfer(*to)).await,
                Command::Snapshot => self.snapshot().await,
            }
        })?
    }
}

impl Client {
    fn clerk(&self, lease: bool, probe: Probe) -> Clerk {
        let retry = self.replicas.timeout.retry();
        Clerk::new(self.replicas.servers.clone(), client::Config { retry, lease, probe })
    }

    async fn append(&self, value: &str) -> CommandResult {
        match self.clerk(false, Probe::disabled()).append(value).await {
            Ok(()) => print_result("appended", 0),
            Err(AppendError::NotDone) => self.replicas.no_answer("certainly not appended", NO),
            Err(AppendError::Unknown) => self.replicas.no_answer("unknown: perhaps appended", UNKNOWN),
        }
    }

    async fn read(&self, lease: bool) -> CommandResult {
        match self.clerk(lease, Probe::disabled()).read().await {
            Ok(list) if list.is_empty() => Ok(0),
            Ok(list) => print_result(&list.join("\n"), 0),
            Err(_) => self.replicas.no_answer("unknown: nothing was read", UNKNOWN),
        }
    }

    async fn load(&self, reads: Ratio, load: &Load) -> CommandResult {
        let name = load::unique_name();
        let probe = recorder();
        let clerk = || self.clerk(false, probe.clone());
        let worker =
            |client| Appender { clerk: clerk(), name: format!("{name}-{client}"), written: 0, reads };
        let answered = load.run(&format!("values {name}-…"), worker).await?;
        load.write::<AppendList>("append-list", &spec::checkable(&history_of_load(&name, &probe)))?;
        if answered == 0 { self.replicas.no_answer("unknown: nothing was measured", UNKNOWN) } else { Ok(0) }
    }

    /// Returns the status of each server, in the order of `--servers`, or `None` without an answer.
    async fn inspect(&self) -> Vec<(&str, Option<Status>)> {
        let ask = |server: &'_ String| {
            let server = server.clone();
            async move {
                rpc::call(&server, &Inspect, self.replicas.timeout.patience.min(Duration::from_secs(1)))
                    .await
                    .ok()
                    .flatten()
            }
        };
        let answers = futures::future::join_all(self.replicas.servers.iter().map(ask)).await;
        self.replicas.servers.iter().map(String::as_str).zip(answers).collect()
    }

    async fn status(&self) -> CommandResult {
        let servers = self.inspect().await;
        for (server, status) in &servers {
            let Some(status) = status else {
                print_line(&format!("{server}\tno answer"))?;
                continue;
            };
            let Status { id, term, commit, applied, first_index, last_index, snapshot, log_bytes, .. } =
                status;
            let role = match (status.leads, status.leader) {
                (true, _) => "leads".to_owned(),
                (false, Some(leader)) => format!("follows {leader}"),
                (false, None) => "knows no leader".to_owned(),
            };
            let log = if first_index > last_index {
                "empty".into()
            } else {
                format!("{first_index} to {last_index}")
            };
            print_line(&format!(
                "{server}\tserver {id}\t{role}\tterm {term}\tcommitted {commit}\tapplied {applied}\tlog {log}, \
                 {log_bytes} bytes\tsnapshot {snapshot}"
            ))?;
        }
        let answers = || servers.iter().filter_map(|(_, status)| status.as_ref());
        Ok(if answers().any(|status| status.leads) {
            0
        } else if answers().next().is_some() {
            NO
        } else {
            UNKNOWN
        })
    }

    async fn members(&self) -> CommandResult {
        let servers = self.inspect().await;
        let leader = servers.iter().filter_map(|(_, status)| status.as_ref()).filter(|status| status.leads);
        let Some(leader) = leader.max_by_key(|status| status.term) else {
            return self.replicas.no_answer("unknown: only the leader knows the members", UNKNOWN);
        };
        print_result(&describe(&leader.configuration), 0)
    }

    async fn order(&self, order: &Order) -> CommandResult {
        match admin::order(&self.replicas.servers, order, self.replicas.timeout.patience).await {
            Ok(0) => print_result("done", 0),
            Ok(index) => print_result(&format!("done, as of entry {index}"), 0),
            Err(OrderError::NoLeader) => self.replicas.no_answer("certainly nothing was done", NO),
            Err(error @ OrderError::Refused(_)) => print_result(&format!("refused: {error}"), NO),
            Err(error @ OrderError::Unknown) => print_result(&error.to_string(), UNKNOWN),
        }
    }

    async fn snapshot(&self) -> CommandResult {
        let mut code = 0;
        for server in &self.replicas.servers {
            let one = std::slice::from_ref(server);
            match admin::order(one, &Order::Snapshot, self.replicas.timeout.patience).await {
                Ok(index) => print_line(&format!("{server}\tsnapshot {index}"))?,
                Err(error) => {
                    let text =
                        if error == OrderError::NoLeader { "no answer".into() } else { error.to_string() };
                    print_line(&format!("{server}\t{text}"))?;
                    code = UNKNOWN;
                }
            }
        }
        Ok(code)
    }
}

impl Members {
    fn order(&self) -> Order {
        match self {
            Members::Add { id } => Order::AddLearner(*id),
            Members::Promote { id } => Order::Promote(*id),
            Members::Remove { id } => Order::Remove(*id),
            Members::Set { ids } => Order::Replace(ids.iter().copied().collect()),
        }
    }
}

/// Returns the members as text.
fn describe(configuration: &Configuration) -> String {
    let Configuration { voters, outgoing, learners } = configuration;
    let list = |ids: &BTreeSet<ServerId>| ids.iter().map(u64::to_string).collect::<Vec<_>>().join(",");
    let mut text = format!("voters {}", list(voters));
    for (role, ids) in [("outgoing", outgoing), ("learners", learners)] {
        if !ids.is_empty() {
            text += &format!("\t{role} {}", list(ids));
        }
    }
    text
}

/// Returns the history of a load, without the values that other clients appended to the list.
fn history_of_load(name: &str, probe: &Probe) -> Vec<Operation<Op, Outcome>> {
    let mut history = probe.history();
    for operation in &mut history {
        if let Some((_, Outcome::List(values))) = &mut operation.ret {
            values.retain(|value| value.starts_with(name));
        }
    }
    history
}

/// A worker that appends values, and sometimes reads the list.
struct Appender {
    clerk: Clerk,
    name: String,
    written: u64,
    reads: Ratio,
}

impl Worker for Appender {
    async fn work(&mut self) -> u64 {
        if chance(self.reads) {
            return u64::from(self.clerk.read().await.is_ok());
        }
        self.written += 1;
        u64::from(self.clerk.append(&format!("{}.{}", self.name, self.written)).await.is_ok())
    }
}
