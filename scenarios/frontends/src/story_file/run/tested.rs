//! Finds out whether a run that reached its end has tested anything.

use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::internal::UNTESTED;
use stormglass_harness::{Verdict, Violation};
use stormglass_sim::activity::Phase;
use stormglass_sim::process::Exit;

use super::Run;
use super::clients::Client;
use super::nodes::Node;

/// A program that runs this long has stayed up, however it ends.
const LONG: Duration = Duration::from_secs(5);

/// A program that a fault stops this early may not have begun its work.
const SHORT: Duration = Duration::from_millis(100);

/// How long the starts of a node have lasted.
#[derive(Default)]
pub(super) struct Lives {
    since: Option<Duration>,
    /// The longest start that has ended by itself, and the longest that a fault has ended.
    quit: Duration,
    stopped: Duration,
    /// How it has last ended by itself.
    exit: Option<Exit>,
}

impl Lives {
    pub(super) fn begin(&mut self, now: Duration) {
        self.since = Some(now);
    }

    pub(super) fn end(&mut self, now: Duration, by_itself: Option<Exit>) {
        let longest = if by_itself.is_some() { &mut self.quit } else { &mut self.stopped };
        *longest = (now - self.since.take().unwrap_or(now)).max(*longest);
        self.exit = by_itself.or(self.exit);
    }

    /// Returns how the node keeps ending, unless it has stayed up.
    fn early_exit(&self, now: Duration) -> Option<Exit> {
        let running = self.stopped.max(now - self.since.unwrap_or(now));
        let was_interrupted_job = self.exit?.is_success() && self.stopped >= SHORT;
        let has_stayed = self.quit.max(running) >= LONG.min(now / 2) || running > 2 * self.quit + SHORT;
        self.exit.filter(|_| !has_stayed && !was_interrupted_job)
    }
}

impl Run {
    pub(super) fn report_what_was_not_tested(&self, nodes: &[Rc<Node>], clients: &[Client]) {
        if let Some(violation) = self.no_server(nodes).or_else(|| self.no_read()) {
            self.stage.tested_nothing(&Vec::from_iter(violation.witness.lines().take(2)).join(": "));
            self.stage.end(Verdict::Undecided, violation);
        } else if let Some(gap) = self.gap(nodes, clients) {
            self.stage.tested_nothing(&gap);
        }
    }

    /// A table that exits with 0 next to one that stays up has done a job.
    fn no_server(&self, nodes: &[Rc<Node>]) -> Option<Violation> {
        let exit = |node: &Rc<Node>| node.lives.borrow().early_exit(self.world.now());
        let mut tables = nodes.chunk_by(|one, next| one.member.host.group == next.member.host.group);
        let is_down = |nodes: &[Rc<Node>]| nodes.iter().all(|node| exit(node).is_some());
        let keeps_failing =
            |table: &[Rc<Node>]| is_down(table) && exit(&table[0]).is_some_and(|exit| !exit.is_success());
        let node = &tables.find(|table| is_down(nodes) || keeps_failing(table))?[0];
        let advice = "keep a server in the foreground, and read its output with --logs";
        let witness = format!(
            "{} never stayed up\nit ended with {}; {advice}{}",
            node.name(),
            exit(node)?,
            self.last_lines(&[])
        );
        Some(Violation::new(UNTESTED, "a server stays up", witness))
    }

    fn no_read(&self) -> Option<Violation> {
        let answers = self.log.as_ref()?.answers.borrow();
        let what = match answers.last_read {
            Some(_) => return None,
            None if answers.by_name.values().all(|count| *count == 0) => {
                "no operation returned\na client prints a JSON line to stdout before each request, and one after its answer"
            }
            None => {
                "no read was answered\nonly reads can show a wrong state, so let a client read, and print the result as \"output\""
            }
        };
        let clients = Vec::from_iter(self.setup.clients.iter().map(|client| client.host.name.clone()));
        Some(Violation::new(UNTESTED, "a read is answered", format!("{what}{}", self.last_lines(&clients))))
    }

    /// Returns what may happen to one seed, but makes a campaign worthless if it happens to all.
    fn gap(&self, nodes: &[Rc<Node>], clients: &[Client]) -> Option<String> {
        let activity = self.world.activity(|activity| activity.clone());
        let has_storm = self.setup.storm.as_ref().is_some_and(|storm| !storm.kinds.is_empty());
        if has_storm && activity.faults.is_empty() {
            return Some(match activity.phase {
                Phase::Before => "the clients ended before the storm began: let them run longer, or lower `after`",
                Phase::Storm => "the clients ended before a fault struck: let them run for as long as the storm",
                Phase::Calm => "no fault struck: name `kinds` that these programs can meet, or make the `storm` longer",
            }.to_owned());
        }
        let commands = Vec::from_iter(nodes.iter().flat_map(|node| node.commands.take()));
        if let Some((name, _)) = commands.iter().find(|(name, _)| !commands.contains(&(name, true))) {
            return Some(format!("the command `{name}` never exited with 0: read its output with --logs"));
        }
        let Some(log) = &self.log else {
            let were_stopped = !clients.is_empty() && clients.iter().all(|client| client.was_stopped.get());
            let has_final = !self.clients_of(super::Phase::Final).is_empty();
            return (were_stopped && !has_final).then(|| {
                "all clients went down with their nodes: add one with phase = \"final\"".to_owned()
            });
        };
        let answers = log.answers.borrow();
        let early = activity.operations(Phase::Before).ok + activity.operations(Phase::Storm).ok;
        Some(match answers.first_write {
            None if answers.has_called_write => "no write was acknowledged: read the clients' errors with --logs",
            _ if !has_storm => return None,
            first if early == 0 || first == Some(Phase::Calm) => "operations only began to succeed after the storm: give the nodes `ready`, or raise `after`",
            _ if answers.last_read == Some(Phase::Before) => "no read was answered after the storm began: let a client read in the end",
            _ => return None,
        }.to_owned())
    }
}
