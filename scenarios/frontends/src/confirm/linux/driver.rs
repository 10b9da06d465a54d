//! Advances the simulated world at the pace of the real clock. When a simulated node starts, pauses
//! or stops, this module does the same to the node's real processes.

use std::collections::btree_map::{BTreeMap, Entry};
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::buffer::spare_capacity;
use rustix::event::Timespec;
use rustix::event::epoll::{self, CreateFlags, EventData, EventFlags};
use rustix::io::retry_on_intr;
use rustix::process::Signal;
use stormglass_harness::internal::Stopwatch;
use stormglass_harness::internal::confirm::RealRun;
use stormglass_sim::process::External;
use stormglass_sim::task::JoinHandle;
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World, guard};

use super::disk::Disk;
use super::process::{Event, Process};
use super::sandbox::{SCRATCH, Sandbox};
use super::switch::{Port, Switch};
use super::{Attempt, probes};

/// The amount of virtual time by which the world advances in each step.
const TICK: Duration = Duration::from_millis(1);

/// How often each node is polled for listening TCP ports and newly reported assertions.
const SURVEY: Duration = Duration::from_millis(50);

/// How far virtual time may fall behind the real clock and still catch up. Any further lag is
/// skipped, because catching up shortens the real duration of timeouts and faults.
const MAX_LAG: Duration = Duration::from_millis(50);

/// Keeps the real processes in step with `world` for as long as it runs. Returns only with an
/// error, for example if a node's sandbox cannot be created.
pub(super) async fn drive(world: World, run: RealRun) -> io::Result<Infallible> {
    let mut driver = guard::suspend(|| Driver::new(world, run))?;
    loop {
        guard::suspend(|| driver.tick())?;
        sleep(TICK).await;
    }
}

#[derive(Clone)]
enum Source {
    Frames(NodeId),
    Process { node: NodeId, program: External, event: Event },
}

/// An epoll instance, whose events carry an index into `sources`.
struct Poller {
    epoll: OwnedFd,
    sources: Vec<Source>,
}

impl Poller {
    fn watch(&mut self, fd: &OwnedFd, source: Source) -> io::Result<()> {
        let trigger = if matches!(source, Source::Frames(_)) { EventFlags::empty() } else { EventFlags::ET };
        epoll::add(&self.epoll, fd, EventData::new_u64(self.sources.len() as u64), EventFlags::IN | trigger)?;
        self.sources.push(source);
        Ok(())
    }

    fn wait(&self, timeout: Duration) -> io::Result<Vec<Source>> {
        let timeout = Timespec::try_from(timeout).map_err(io::Error::other)?;
        let mut events = Vec::with_capacity(self.sources.len() + 1);
        retry_on_intr(|| epoll::wait(&self.epoll, spare_capacity(&mut events), Some(&timeout)))?;
        Ok(events.into_iter().map(|event| self.sources[event.data.u64() as usize].clone()).collect())
    }
}

/// The sandbox and real processes of a running node. Each restart creates a new value.
struct Start {
    first: External,
    sandbox: Sandbox,
    processes: Vec<Process>,
    is_paused: bool,
    was_terminated: bool,
    /// For each TCP port on which the real node listens, the task that listens on the same port in
    /// the simulated network.
    listeners: BTreeMap<u16, JoinHandle<io::Result<()>>>,
}

impl Start {
    /// Pauses, resumes, starts or terminates the real processes to match the simulated `node`.
    fn follow(&mut self, world: World, node: NodeId, poller: &mut Poller) -> io::Result<()> {
        if self.is_paused != world.is_paused(node) {
            self.is_paused = !self.is_paused;
            self.sandbox.signal_all(if self.is_paused { Signal::STOP } else { Signal::CONT })?;
        }
        if self.is_paused {
            return Ok(());
        }
        for program in [self.first.clone()].into_iter().chain(self.first.jobs()) {
            if let Some(process) = self.processes.iter_mut().find(|it| it.program == program) {
                process.serve();
                continue;
            }
            let watch =
                |fd: &_, event| poller.watch(fd, Source::Process { node, program: program.clone(), event });
            self.processes.push(Process::start(program.clone(), &self.sandbox, watch)?);
        }
        if world.was_terminated(node) && !std::mem::replace(&mut self.was_terminated, true) {
            self.processes.iter().filter(|it| it.program == self.first).for_each(Process::terminate);
        }
        Ok(())
    }

    fn mirror_listeners(&mut self, world: World, node: NodeId, network: &Port) -> io::Result<()> {
        let ports = network.diagnostics.listening_ports().attempt("list the sockets of a node")?;
        self.listeners.iter().filter(|(port, _)| !ports.contains(port)).for_each(|(_, task)| task.abort());
        self.listeners.retain(|port, _| ports.contains(port));
        for port in ports {
            if let Entry::Vacant(entry) = self.listeners.entry(port) {
                let address = SocketAddr::new(world.ip(node), port);
                entry.insert(
                    world.spawn_on(node, probes::listen(address, network.namespace.try_clone()?.into())),
                );
            }
        }
        Ok(())
    }
}

struct Driver {
    world: World,
    libraries: Vec<PathBuf>,
    poller: Poller,
    switch: Switch,
    disks: BTreeMap<NodeId, Disk>,
    starts: BTreeMap<NodeId, Start>,
    /// The content of `/etc/hosts`.
    hosts: String,
    clock: Stopwatch,
    /// The total real time that was skipped because virtual time had fallen too far behind.
    skipped: Duration,
    next_survey: Duration,
}

impl Driver {
    fn new(world: World, run: RealRun) -> io::Result<Driver> {
        Ok(Driver {
            world,
            libraries: run.libraries,
            poller: Poller { epoll: epoll::create(CreateFlags::CLOEXEC)?, sources: Vec::new() },
            switch: Switch::new(world, run.has_jitter),
            disks: BTreeMap::new(),
            starts: BTreeMap::new(),
            hosts: "127.0.0.1 localhost\n::1 localhost ip6-localhost\n".to_owned(),
            clock: Stopwatch::start(),
            skipped: Duration::ZERO,
            next_survey: Duration::ZERO,
        })
    }

    /// Applies the simulated state to the real nodes, then forwards real events to the world until
    /// the next step is due.
    fn tick(&mut self) -> io::Result<()> {
        let world = self.world;
        world.all_nodes().skip(self.switch.ports.len()).try_for_each(|node| self.connect(node))?;
        world.all_nodes().try_for_each(|node| self.follow(node))?;
        self.switch.deliver();
        if world.now() >= self.next_survey {
            self.next_survey = world.now() + SURVEY;
            world.all_nodes().try_for_each(|node| self.survey(node))?;
        }
        self.skipped = self.skipped.max(self.clock.elapsed().saturating_sub(world.now() + MAX_LAG));
        let end = world.now() + self.skipped + TICK;
        loop {
            for source in self.poller.wait(end.saturating_sub(self.clock.elapsed()))? {
                self.handle(source)?;
            }
            if self.clock.elapsed() >= end {
                return Ok(());
            }
        }
    }

    fn connect(&mut self, node: NodeId) -> io::Result<()> {
        let port = self.switch.connect(node).attempt("create the network of a node")?;
        self.poller.watch(&port.socket, Source::Frames(node))?;
        self.hosts += &format!("{} {}\n", self.world.ip(node), self.world.name(node));
        self.disks.values().try_for_each(|disk| disk.set_hosts(&self.hosts))
    }

    fn follow(&mut self, node: NodeId) -> io::Result<()> {
        if self.starts.get(&node).is_some_and(|start| start.first.has_ended()) {
            self.survey(node)?;
            if let Some(Start { sandbox, processes, .. }) = self.starts.remove(&node) {
                sandbox.destroy(processes.into_iter().map(|process| process.child))?;
            }
        }
        match self.starts.get_mut(&node) {
            Some(start) => start.follow(self.world, node, &mut self.poller),
            None => self.world.external_program(node).map_or(Ok(()), |first| self.boot(node, first)),
        }
    }

    fn boot(&mut self, node: NodeId, first: External) -> io::Result<()> {
        let name = self.world.name(node);
        let is_blank = self.world.claim_external_disk(node);
        let mut disk = match self.disks.remove(&node) {
            Some(disk) if !is_blank => disk,
            wiped => {
                wiped.map(Disk::remove).transpose()?;
                let folder = Path::new(SCRATCH).join(self.world.ip(node).to_string());
                let disk = Disk::new(folder, &name, &first.launch(), &self.libraries);
                disk.attempt(format_args!("create the disk of {name}"))?
            }
        };
        disk.set_hosts(&self.hosts)?;
        disk.clear_reports()?;
        let sandbox = Sandbox::new(name, &disk.root(), &self.switch.ports[&node].namespace);
        let start = Start {
            first,
            sandbox: sandbox.attempt("create the namespaces of a node")?,
            processes: Vec::new(),
            is_paused: false,
            was_terminated: false,
            listeners: BTreeMap::new(),
        };
        self.disks.insert(node, disk);
        self.starts.insert(node, start);
        Ok(())
    }

    /// Polls a node for changes that cause no epoll event, such as new assertions and listeners, and reports
    /// them to the world.
    fn survey(&mut self, node: NodeId) -> io::Result<()> {
        let Some((start, disk)) = self.starts.get_mut(&node).zip(self.disks.get_mut(&node)) else {
            return Ok(());
        };
        start.first.deliver_report(self.world.starts(node), &disk.take_reports()?);
        start.processes.retain_mut(|process| !process.is_gone());
        if start.first.has_ended() {
            return Ok(());
        }
        start.mirror_listeners(self.world, node, &self.switch.ports[&node])
    }

    fn handle(&mut self, source: Source) -> io::Result<()> {
        let world = self.world;
        match source {
            Source::Frames(node) => self.switch.receive(node),
            Source::Process { node, program, event: Event::Output(stream) } => {
                self.process(node, &program)
                    .into_iter()
                    .for_each(|it| world.as_node(node, || it.read(stream)));
            }
            Source::Process { node, program, event: Event::Exit } => {
                // Read the assertions first, so that a failed one is reported before the exit that it has
                // caused.
                self.survey(node)?;
                self.process(node, &program).map(Process::finish).transpose()?;
            }
        }
        Ok(())
    }

    fn process(&mut self, node: NodeId, program: &External) -> Option<&mut Process> {
        self.starts.get_mut(&node)?.processes.iter_mut().find(|process| process.program == *program)
    }
}
