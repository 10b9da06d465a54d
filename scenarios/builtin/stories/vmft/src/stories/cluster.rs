//! The shared disk, the hosts and the clients of a story.

use std::cell::Cell;
use std::ops::Deref;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::Stage;
use stormglass_kit as kit;
use stormglass_kit::objects::Client;
use stormglass_kit::{RunServer, Work, addresses_of, idle_traffic};
use stormglass_sim::NodeId;
use stormglass_sim::chance::Stream;
use stormglass_sim::time::sleep;
use stormglass_vmft::bugs::Bug;
use stormglass_vmft::protocol::View;
use stormglass_vmft::spec::{self, Ghost, Observation};
use stormglass_vmft::{disk, host};

/// Clients that read until they are told to stop.
pub(super) struct Load {
    is_over: Rc<Cell<bool>>,
    answers: Rc<Cell<u64>>,
}

impl Load {
    /// Returns the number of replies so far.
    pub(super) fn answers(&self) -> u64 {
        self.answers.get()
    }

    /// Lets each client end after its next reply.
    pub(super) fn stop(&self) {
        self.is_over.set(true);
    }
}

/// The processes of one run.
pub(super) struct Cluster {
    base: kit::Cluster<Ghost, Bug>,
    pub(super) disk: NodeId,
    pub(super) hosts: Vec<NodeId>,
}

impl Deref for Cluster {
    type Target = kit::Cluster<Ghost, Bug>;

    fn deref(&self) -> &Self::Target {
        &self.base
    }
}

impl Cluster {
    /// Starts the disk and two or three hosts, each of which needs this time for an event. All properties of `spec` are checked
    /// after every step, and the history of all clients at the end.
    pub(super) fn new(stage: &Stage, work: impl Fn(u32) -> Duration) -> Cluster {
        // A copy has up to a hundred writes that wait for the disk, each with its whole object.
        let piece = kit::some_piece(stage.world()).max(500);
        Cluster::with_pieces(stage, piece, work)
    }

    /// Does the same with hosts that copy the machine in pieces of this length.
    pub(super) fn with_pieces(stage: &Stage, piece: usize, work: impl Fn(u32) -> Duration) -> Cluster {
        Cluster::running(stage, piece, work, disk::run)
    }

    /// Like [`with_pieces`](Cluster::with_pieces), but the shared disk runs `run_disk`, so a story can choose the
    /// variant that checks for a lost directory.
    pub(super) fn running(
        stage: &Stage,
        piece: usize,
        work: impl Fn(u32) -> Duration,
        run_disk: RunServer<disk::Config>,
    ) -> Cluster {
        let base = kit::Cluster::new(stage);
        let (world, stream) = (stage.world(), stage.world().stream("cluster"));
        let count = stage.server_count(2, stream.below(2)) as u32;
        let (bugs, probe) = (base.bugs, base.probe.clone());
        let config = disk::Config { compact_after: 2000, bugs, probe, ..Default::default() };
        let disk = kit::start_server(world, "disk", config, run_disk);
        let hosts = base.start_servers("host", 0..count, host::run, |index| {
            let (hosts, probe) = (addresses_of("host", 0..count), base.probe.clone());
            host::Config { index, hosts, work: work(index), piece, bugs, probe, ..Default::default() }
        });
        base.check_history(spec::linearizable);
        Cluster { base, disk, hosts }
    }

    /// Returns the indices of all hosts.
    pub(super) fn all(&self) -> Vec<usize> {
        (0..self.hosts.len()).collect()
    }

    /// Returns the nodes of the disk and the hosts.
    pub(super) fn nodes(&self) -> Vec<NodeId> {
        [&[self.disk], &self.hosts[..]].concat()
    }

    /// Returns the index of the host that runs the machine.
    pub(super) fn primary(&self) -> usize {
        self.ghost(Ghost::primary).unwrap_or_default() as usize
    }

    /// Returns the index of a host that replays the log, if there is one.
    pub(super) fn backup(&self) -> Option<usize> {
        self.ghost(Ghost::backup).map(|host| host as usize)
    }

    /// Returns whether the machine survives the failure of a host.
    pub(super) fn may_fail(&self, host: usize) -> bool {
        self.ghost(|ghost| ghost.may_fail(host as u32))
    }

    pub(super) fn progress(&self) -> String {
        self.ghost(Ghost::progress)
    }

    /// Returns whether any one host may fail now.
    pub(super) fn is_redundant(&self) -> bool {
        self.ghost(Ghost::is_redundant)
    }

    /// Waits until any one host may fail.
    pub(super) async fn becomes_redundant(&self, within: Duration) {
        self.ghost_converges(within, "the machine has a backup", Ghost::is_redundant, Ghost::progress).await;
    }

    /// Starts clients, which work on some of the keys.
    pub(super) fn work(&self, clients: u64, keys: u64, count: u64) {
        for _ in 0..clients {
            let (probe, hosts) = (self.probe.clone(), addresses_of("host", 0..self.hosts.len()));
            let patience = kit::some_patience(&self.stage);
            self.clients.start(move |handle| Client::new(handle, hosts, patience, probe).work(keys, count));
        }
    }

    /// Starts a client of these hosts, which waits this long for an operation, and which no reduced run leaves out.
    pub(super) fn client_of(
        &self,
        hosts: &[usize],
        patience: Option<Duration>,
        name: &str,
        work: impl Work<Client<Ghost>>,
    ) {
        let (probe, hosts) = (self.probe.clone(), addresses_of("host", hosts));
        self.clients.start_named(name, move |handle| work(Client::new(handle, hosts, patience, probe)));
    }

    /// Starts this many clients, which read an object without a pause.
    pub(super) fn load(&self, name: &str, clients: u64, key: &'static str) -> Load {
        let load = Load { is_over: Rc::default(), answers: Rc::default() };
        for number in 0..clients {
            let (is_over, answers) = (load.is_over.clone(), load.answers.clone());
            self.client_of(&self.all(), None, &format!("{name}{number}"), move |mut client| async move {
                while !is_over.get() {
                    client.get(key).await;
                    answers.set(answers.get() + 1);
                }
            });
        }
        load
    }

    /// Returns the number of events that the machine has executed, and how many of them were interrupts of the timer.
    pub(super) fn events(&self) -> [u64; 2] {
        let machine = |ghost: &Ghost| {
            Some(&ghost.host(ghost.primary()?)?.machine).map(|machine| [machine.executed, machine.ticks])
        };
        self.ghost(machine).unwrap_or_default()
    }

    /// Claims that the machine answers a new client within this time.
    pub(super) async fn answers(&self, name: &str, within: Duration) {
        let is_answered = Rc::new(Cell::new(false));
        let answered = is_answered.clone();
        self.client_of(&self.all(), None, name, move |mut client| async move {
            client.get("a").await;
            answered.set(true);
        });
        let progress = || self.progress();
        self.stage.converges(within, "the machine answers", || is_answered.get(), progress).await;
    }

    /// Lets a host fail, if the machine survives that, and returns it after a random time. Returns whether it failed.
    pub(super) async fn fail(&self, stream: Stream, host: usize) -> bool {
        let fails = self.may_fail(host) && self.stage.fault_enabled("failure");
        if fails {
            self.world().crash(self.hosts[host]);
        }
        sleep(Duration::from_millis(stream.below(if stream.below(2) == 0 { 100 } else { 3000 }))).await;
        if fails {
            // The new process says so too, but perhaps not before the next host is to fail.
            self.probe.observe(|| Observation::Host { host: host as u32, state: View::default() });
        }
        self.world().restart(self.hosts[host]);
        fails
    }

    /// Waits until every client has finished, and the machine has a backup. Then only the timer may cause events and messages.
    pub(super) async fn finish(&self) {
        self.stage.use_fair_schedule();
        self.base.finish(Duration::from_secs(60)).await;
        self.becomes_redundant(Duration::from_secs(10)).await;
        let watched = Duration::from_secs(4);
        sleep(Duration::from_secs(3)).await;
        let before = self.events();
        let sent = idle_traffic(&self.stage, Duration::ZERO, watched).await.messages;
        let [events, ticks] = self.events();
        let (events, ticks) = (events - before[0], ticks - before[1]);
        // Copies of a few earlier messages may still arrive.
        self.stage.claim(
            events <= ticks + 3 && (78..=81).contains(&ticks),
            "only the timer wakes an idle machine",
            || format!("in {watched:?} there were {events} events, and {ticks} interrupts of the timer"),
        );
        // Twenty interrupts a second, and two offers of a third host to each of the others, all with their replies.
        let limits = 150..=2 * (82 + 9 * 2 * (self.hosts.len() as u64 - 2));
        self.stage.claim(limits.contains(&sent), "an idle machine sends only its log", || {
            format!("{sent} messages in {watched:?}; expected: {limits:?}")
        });
    }
}
