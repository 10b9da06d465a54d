//! The process of a host: carries out what [`protocol::Host`] decides.

use std::cell::RefCell;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;

use futures::future::{LocalBoxFuture, join_all};
use stormglass_base::pieces::{self, PIECE, Pieces};
use stormglass_base::rsm::Reply;
use stormglass_base::server_error::ServerError;
use stormglass_base::{identity, requests};
use stormglass_sim::net::rpc::{self, Request, Server};
use stormglass_sim::rand::random_u64;
use stormglass_sim::sync::{Mutex, Notify};
use stormglass_sim::task::spawn;
use stormglass_sim::time::{Instant, sleep, sleep_until, timeout};
use stormglass_sim::{select, sometimes};

use crate::bugs::{Bug, Bugs};
use crate::message::{DiskWrites, Event, Log, Offer, Query, Received, StartBackup, Update};
use crate::protocol::{self, DETECT, Machine, Output, Primary, Sent, TICK};
use crate::spec::{Observation, Probe};

requests! {
    Log -> Option<Received>;
    Offer -> ();
    StartBackup -> bool;
}

/// The time after which a client no longer waits for a reply: it has sent its request again.
const WAIT: Duration = Duration::from_secs(2);

/// The configuration of a host.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// Its index among the hosts.
    pub index: u32,
    /// The addresses of all hosts, in the same order at each.
    pub hosts: Vec<String>,
    /// The address of the shared disk.
    pub disk: String,
    /// The time that the processor of this host needs for an event. Zero except in simulations.
    pub work: Duration,
    /// The length of the pieces in which a long copy of the machine is sent.
    pub piece: usize,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Default for Config {
    /// Port 7000, no other hosts, the disk at "disk:7000".
    fn default() -> Self {
        Config {
            address: ":7000".into(),
            index: 0,
            hosts: Vec::new(),
            disk: "disk:7000".into(),
            work: Duration::ZERO,
            piece: PIECE,
            bugs: Bugs::NONE,
            probe: Probe::disabled(),
        }
    }
}

/// Runs a host until its port fails. It never returns `Ok`.
///
/// # Errors
/// [`ServerError::Port`].
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let address = config.address.clone();
        let bound = Server::bind(&address).await;
        let mut server = bound.map_err(|error| ServerError::port(&address, Err(error)))?;
        let state = RefCell::new(protocol::Host::new(config.index, random_u64(), config.bugs));
        let (changed, processor, start) = (Notify::new(), Mutex::new(()), Instant::now());
        let running = Rc::new(Running { config, state, changed, processor, start });
        running.change(|_, _| ());
        let host = running.clone();
        identity::witness(&mut server, move || host.state.borrow().knows_machine());
        let host = running.clone();
        server.on_maybe(move |_, update: Update| {
            let host = host.clone();
            async move {
                Some(match host.packet(Event::Update(update)).await? {
                    Reply::Done(_) => Reply::Done(()),
                    Reply::Elsewhere(other) => Reply::Elsewhere(other),
                    Reply::Refused => Reply::Refused,
                    Reply::Unknown => Reply::Unknown,
                })
            }
        });
        let host = running.clone();
        server.on_maybe(move |_, query: Query| {
            let host = host.clone();
            async move { host.packet(Event::Query(query)).await }
        });
        let host = running.clone();
        server.on(move |_, log: Log| {
            let received = host.change(|state, now| state.receive(log, now));
            async move { received }
        });
        let (host, pieces) = (running.clone(), Pieces::serve(&mut server, running.config.piece));
        server.on_maybe(move |_, start: StartBackup| {
            let StartBackup { offer, generation, primary, machine } = start;
            let is_backup = pieces.receive(machine).map(|machine| {
                host.change(|state, now| state.become_backup(offer, primary, generation, machine, now))
            });
            async move { is_backup }
        });
        let host = running.clone();
        server.on(move |_, offer: Offer| {
            drop(spawn(host.clone().start_backup(offer)));
            async {}
        });
        select! {
            closed = server.serve() => Err(ServerError::port(&address, closed)),
            never = running.clone().log() => match never {},
            never = running.interrupt() => match never {},
            never = running.replay() => match never {},
            never = running.write() => match never {},
            never = running.offer() => match never {},
            never = running.survive() => match never {},
        }
    })
}

struct Running {
    config: Config,
    state: RefCell<protocol::Host>,
    /// Wakes the tasks that wait for a change of the state.
    changed: Notify,
    /// Held while an event is executed.
    processor: Mutex<()>,
    start: Instant,
}

impl Running {
    /// Changes the state, which is observed, and wakes the tasks that wait for it.
    fn change<T>(&self, act: impl FnOnce(&mut protocol::Host, Duration) -> T) -> T {
        let result = act(&mut self.state.borrow_mut(), self.start.elapsed());
        let host = self.config.index;
        self.config.probe.observe(|| Observation::Host { host, state: self.state.borrow().view() });
        self.changed.notify_waiters();
        result
    }

    /// Waits until `ask` returns a value, and returns it.
    async fn until<T>(&self, ask: impl Fn(&mut protocol::Host) -> Option<T>) -> T {
        loop {
            let changed = self.changed.notified();
            let answer = ask(&mut self.state.borrow_mut());
            match answer {
                Some(answer) => return answer,
                None => changed.await,
            }
        }
    }

    /// Waits until the machine is ready for something; returns `false` if it does not run here.
    async fn ready(&self, is_ready: impl Fn(&Primary) -> bool) -> bool {
        let ask = |state: &mut protocol::Host| match state.primary() {
            Some(primary) => is_ready(primary).then_some(true),
            None => Some(false),
        };
        self.until(ask).await
    }

    fn is_primary(&self) -> bool {
        self.state.borrow_mut().primary().is_some()
    }

    fn address(&self, host: u32) -> &str {
        self.config.hosts.get(host as usize).map_or("", String::as_str)
    }

    fn released(&self, entry: u64) {
        self.config.probe.observe(|| Observation::Released { host: self.config.index, entry });
    }

    /// Passes a client's packet to the machine, and returns its reply.
    async fn packet(&self, event: Event) -> Option<Reply<Option<String>>> {
        if !self.is_primary() {
            let primary = self.state.borrow().other().map(|host| self.address(host).to_owned());
            return Some(Reply::Elsewhere(primary));
        }
        let output = timeout(WAIT, async {
            if matches!(event, Event::Update(_)) {
                self.ready(Primary::accepts_updates).await;
            }
            let output = self.execute(event).await?;
            let releases = self.until(|state| match state.primary() {
                Some(primary) => primary.releases(&output),
                None => Some(false),
            });
            releases.await.then_some(output)
        });
        let Some(Output { entry, value, .. }) = output.await.ok()? else { return Some(Reply::Unknown) };
        self.released(entry);
        Some(Reply::Done(value))
    }

    /// Lets the machine execute an event, after those before it. Returns `None` if it does not run here.
    async fn execute(&self, event: Event) -> Option<Output> {
        let _processor = self.processor.lock().await;
        let waits = self.state.borrow_mut().primary().is_some_and(|primary| !primary.is_running());
        sometimes!(waits, "vmft: a primary waited for its backup");
        if !self.ready(Primary::is_running).await {
            return None;
        }
        let output = self.change(|state, now| Some(state.primary()?.execute(event, random_u64(), now)));
        let pause = self.state.borrow_mut().primary().map_or(Duration::ZERO, |primary| primary.pause());
        sometimes!(!pause.is_zero(), "vmft: a primary was slowed");
        self.work(pause).await;
        output
    }

    /// Occupies the processor for one event and a pause.
    async fn work(&self, pause: Duration) {
        let time = self.config.work + pause;
        if !time.is_zero() {
            sleep(time).await;
        }
    }

    /// Interrupts the machine regularly.
    async fn interrupt(&self) -> Infallible {
        let mut next = self.start;
        loop {
            next = Instant::now().max(next + TICK);
            sleep_until(next).await;
            if self.is_primary() {
                self.execute(Event::Timer).await;
            }
        }
    }

    /// Replays the log of the primary.
    async fn replay(&self) -> Infallible {
        loop {
            self.until(|state| state.has_log().then_some(())).await;
            let begun = Instant::now();
            self.work(Duration::ZERO).await;
            self.change(|state, now| state.replay(begun.elapsed(), now));
        }
    }

    /// Sends the log to the backup.
    async fn log(self: Rc<Self>) -> Infallible {
        let next = |state: &mut protocol::Host, is_heartbeat| state.primary()?.next_log(is_heartbeat);
        loop {
            // Entries of the timer are more frequent than this, unless the machine is stopped.
            let sent = timeout(2 * TICK, self.until(|state| next(state, false))).await.ok();
            if let Some(sent) = sent.or_else(|| next(&mut self.state.borrow_mut(), true)) {
                drop(spawn(self.clone().send(sent)));
            }
        }
    }

    async fn send(self: Rc<Self>, sent: Sent) {
        // Without a reply the backup is soon missed.
        if let Ok(reply) = rpc::call(self.address(sent.backup), &sent.log, DETECT).await {
            self.change(|state, now| {
                if let Some(primary) = state.primary() {
                    primary.acknowledged(&sent, reply, now);
                }
            });
        }
    }

    /// Calls the shared disk. If the disk refuses the call, this sends it the addresses of all hosts: it may have an
    /// empty directory, and need them to ask whether it may start.
    async fn call_disk<R: Request>(&self, request: &R) -> Result<R::Reply, rpc::Error> {
        let Config { disk, hosts, .. } = &self.config;
        let reply = rpc::call(disk.as_str(), request, DETECT).await;
        if reply.as_ref().is_err_and(rpc::Error::is_refused) {
            drop(spawn(identity::name_peers(disk.clone(), hosts.clone())));
        }
        reply
    }

    /// Carries out the writes of the machine.
    async fn write(&self) -> Infallible {
        loop {
            let writes = self.until(|state| state.primary()?.next_writes()).await;
            let Some(last) = writes.last().map(|write| (write.entry, write.number)) else { continue };
            self.released(last.0);
            match self.call_disk(&DiskWrites(writes)).await {
                Ok(()) => _ = self.execute(Event::DiskDone(last.1)).await,
                Err(_) => sleep(TICK).await,
            }
        }
    }

    /// Offers to run a backup while this host has no machine.
    async fn offer(&self) -> Infallible {
        loop {
            let offer = self.state.borrow_mut().offer(random_u64());
            if let Some(offer) = offer {
                let others = (0..).zip(&self.config.hosts).filter(|(host, _)| *host != self.config.index);
                // Another host may be down. A primary accepts the offer even if its reply is late.
                let calls = others.map(|(_, address)| rpc::call(address.as_str(), &offer, 2 * TICK));
                _ = join_all(calls).await;
            }
            sleep(DETECT).await;
        }
    }

    /// Starts a backup on a host that offers it, if there is none.
    async fn start_backup(self: Rc<Self>, offer: Offer) {
        let copy = self.change(|state, _| state.primary()?.start_backup());
        let Some((generation, machine)) = copy else { return };
        let has_copy = self.copy(offer, generation, machine).await;
        self.change(|state, now| {
            if let Some(primary) = state.primary() {
                primary.copied(offer.host, has_copy == Some(true), now);
            }
        });
    }

    /// Sends a copy of the machine. Returns whether the other host has it; `None` if it does not answer.
    async fn copy(&self, offer: Offer, generation: u64, machine: Machine) -> Option<bool> {
        let (host, primary) = (self.address(offer.host), self.config.index);
        let machine = pieces::upload(host, machine, self.config.piece, DETECT).await?;
        let limit = machine.time_limit(DETECT);
        pieces::call(host, &StartBackup { offer: offer.number, generation, primary, machine }, limit).await
    }

    /// Goes on alone when the other host is silent, if the shared disk lets it.
    async fn survive(&self) -> Infallible {
        loop {
            let now = self.start.elapsed();
            if self.state.borrow().is_useless(now) {
                self.change(|state, _| state.halt());
            }
            let test = self.state.borrow_mut().test(now);
            if let Some(test) = test {
                self.config.probe.observe(|| Observation::Asks(test));
                match self.call_disk(&test).await {
                    Ok(has_won) => self.change(|state, now| state.decide(test, has_won, now)),
                    // It must wait: the other host may have gone on.
                    Err(_) if !self.config.bugs.has(Bug::GoesOnWithoutDisk) => {}
                    Err(_) => self.change(|state, now| state.decide(test, test.generation > 0, now)),
                }
            }
            sleep(TICK).await;
        }
    }
}
