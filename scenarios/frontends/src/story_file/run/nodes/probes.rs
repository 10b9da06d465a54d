//! Evaluates a node's `ready` and `leader` conditions, and runs its `state`.

use std::net::SocketAddr;
use std::time::Duration;

use stormglass_harness::internal::cluster::{FINAL_TIMEOUT, Server};
use stormglass_harness::weather::Kind;
use stormglass_sim::net::TcpStream;
use stormglass_sim::process::Exit;
use stormglass_sim::time::{sleep, timeout};

use super::actions::Finished;
use super::{Node, POLL, RETRY};
use crate::story_file::endpoint::Endpoint;
use crate::story_file::member::Command;
use crate::story_file::schema::Condition;

/// The timeouts of one probe. That of `leader` is short, because a fault waits for its result.
const READY_TIMEOUT: Duration = Duration::from_secs(10);
const LEADER_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a wiped node must stay up once it is ready. A server may open its port first, and then learn from its
/// peers that it must not run without its data.
const REJOINING: Duration = Duration::from_secs(1);

impl Node {
    /// Waits until the node is set up, has run `started`, and meets `ready`.
    pub(super) async fn become_ready(&self) {
        self.overcome_obstacles().await;
        self.obstacle.replace(None);
        self.persist_first_start();
        self.service.was_ready.set(!self.service.is_done.get());
        if self.member.ready.is_some() && self.run.world.is_up(self.id) {
            self.observe();
            self.logs.main.became_ready();
            if !matches!(self.member.ready, Some(Condition::Text(_))) {
                self.logs.main.passed_probe();
            }
        }
    }

    /// Waits until a wiped node is ready again. From then on, the wipe no longer explains its failures.
    pub(super) async fn rejoin(&self) {
        if self.is_wiped.get() && self.member.ready.is_some() {
            self.overcome_obstacles().await;
            self.obstacle.replace(None);
            let since = self.run.world.now();
            sleep(REJOINING).await;
            self.is_wiped.set(false);
            self.run.stage.context().faults.note_ready(self.id, since);
        }
    }

    async fn overcome_obstacles(&self) {
        let limit = self.member.base.as_ref().map_or(READY_TIMEOUT, |base| base.health_timeout);
        while !(self.service.is_done.get() || self.service.was_ready.get() && self.has_finished()) {
            if let Some(obstacle) = self.obstacle_as_service() {
                self.obstacle.replace(Some(obstacle));
                sleep(POLL).await;
                continue;
            }
            let start = self.start.get();
            let obstacle = match &self.member.ready {
                _ if !self.is_set_up.get() => "has not finished its `setup`".to_owned(),
                _ if self.member.started.is_some() && !start.has_run_started => {
                    "has not run `started` with success".to_owned()
                }
                Some(Condition::Text(text)) if !start.has_printed_ready => {
                    let Some(endpoint) = Endpoint::parse(text, self.name()) else {
                        self.obstacle.replace(Some(format!("has not printed {text:?}; `ready` may also be a port, a URL or a command in a list")));
                        sleep(POLL).await;
                        continue;
                    };
                    // Wait before probing: the URL may be meant as a log text, which the server
                    // prints when it is ready.
                    sleep(RETRY).await;
                    if self.start.get().has_printed_ready {
                        return;
                    }
                    match self.probe(&endpoint, limit).await {
                        Ok(()) => return,
                        Err(why) => format!("does not serve {text:?} to other nodes: {why}"),
                    }
                }
                None | Some(Condition::Text(_)) => return,
                Some(test) => {
                    self.obstacle.replace(Some(match test {
                        Condition::Port(port) => format!("accepts no connection at port {port}"),
                        _ if self.member.is_service => "fails its `healthcheck`".to_owned(),
                        _ => "fails the command of `ready`".to_owned(),
                    }));
                    if self.passes(test, limit).await {
                        return;
                    }
                    sleep(if matches!(test, Condition::Port(_)) { RETRY / 5 } else { RETRY }).await;
                    continue;
                }
            };
            self.obstacle.replace(Some(obstacle));
            sleep(POLL).await;
        }
    }

    /// Returns the last time at which the node met its `leader` condition.
    pub(super) async fn leads_since(&self) -> Option<Duration> {
        let runs = matches!(
            self.run.stage.context().faults.fault_of(self.id),
            None | Some(Kind::Stalls | Kind::SlowNodes)
        );
        let leads_now = || {
            self.run.stage.context().evidence.show_leader(self.id);
            self.run.world.now()
        };
        match self.member.leader.as_ref().filter(|_| runs)? {
            Condition::Text(text) => {
                match Endpoint::parse(text, self.name()).filter(|it| it.path.is_some()) {
                    Some(url) if self.probe(&url, LEADER_TIMEOUT).await.is_ok() => Some(leads_now()),
                    _ => self.start.get().printed_leader_at,
                }
            }
            test => self.passes(test, LEADER_TIMEOUT).await.then(leads_now),
        }
    }

    /// Returns what the command `state` prints.
    pub(super) async fn read_state(&self) -> Result<String, String> {
        let command = self.member.state.as_ref().expect("the node describes its state");
        if !self.run.world.is_up(self.id) {
            return Err("is down".to_owned());
        }
        let Finished { exit, output, last_line } = self.execute(command, Some(FINAL_TIMEOUT)).await;
        let exit = exit.ok_or("has not finished `state` in time")?;
        if !exit.is_success() {
            return Err(format!("has ended `state` with {exit}: {last_line}"));
        }
        if output.trim_ascii().is_empty() && !last_line.is_empty() {
            self.run.stage.context().evidence.quote_error("state", &last_line);
        }
        let output = output.strip_suffix(b"\n").unwrap_or(&output);
        Ok(str::from_utf8(output).map_or_else(|_| output.escape_ascii().to_string(), str::to_owned))
    }

    async fn probe(&self, endpoint: &Endpoint<'_>, limit: Duration) -> std::io::Result<()> {
        let probe = endpoint.probe(self.run.world.ip(self.id));
        timeout(limit, probe).await.unwrap_or_else(|_| Err(std::io::ErrorKind::TimedOut.into()))
    }

    /// Tries a port or a command once.
    async fn passes(&self, test: &Condition<Command>, limit: Duration) -> bool {
        let world = self.run.world;
        match test {
            Condition::Port(port) => matches!(
                timeout(limit, TcpStream::connect(SocketAddr::new(world.ip(self.id), *port))).await,
                Ok(Ok(_))
            ),
            Condition::Command(command) => {
                let job = world.run_on(self.id, self.run.program(self.member, command));
                timeout(limit, job.wait()).await.inspect_err(|_| job.kill()).is_ok_and(Exit::is_success)
            }
            Condition::Text(_) => false,
        }
    }
}
