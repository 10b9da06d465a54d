//! A real worker, whose coordinator and store the story plays.

use std::cell::{Cell, RefCell, RefMut};
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::Stage;
use stormglass_kit as kit;
use stormglass_mapreduce::message::{
    Ask, Assignment, Attempt, Bytes, CommitOutput, Counters, Done, Failed, Fetch, Input, JobInfo, Join,
    Joined, Kept, Locate, Located, Piece, Ping, Place, Pong, ReadInput, Split, Task, WorkerId, WriteOutput,
};
use stormglass_mapreduce::worker::{self, Config, Error};
use stormglass_sim::net::rpc::{self, Request, Server};
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World};

use super::super::checks::is_map_output;
use super::super::setup::{ID, address};
use super::{add_caller, apps, call, clear, expect, files, ms, restart};

/// The interval between pings.
pub(super) const PING: Duration = Duration::from_millis(300);

/// The reason that the store gives for a write that it refuses.
pub(super) const REFUSAL: &str = "no space for this";

/// A map task and its attempt.
pub(super) type Output = (u32, Attempt);

/// What the worker reports at the end of an attempt.
pub(super) type Report = Result<Counters, Failed>;

/// What the story tells the worker.
#[derive(Default)]
pub(super) struct Orders {
    config: Option<Config>,
    pub(super) job: Option<JobInfo>,
    /// The reply to the next request for a task.
    pub(super) next: Option<Assignment>,
    /// How long each task waits before it begins.
    pub(super) delay: Duration,
    /// The attempt whose pings are answered with a cancellation.
    pub(super) cancelled: Option<Attempt>,
    /// Whether pings are answered as those of an unknown worker, until it joins again.
    pub(super) is_unknown: bool,
    /// Whether the next join is answered as that of a dead worker.
    pub(super) is_buried: bool,
    /// Whether completions are answered as those of attempts that have lost.
    pub(super) has_lost: bool,
    /// The reply to a reducer; `None` cancels it.
    pub(super) located: Option<Located>,
    /// The content of the input file.
    pub(super) input: Vec<u8>,
    /// The number of bytes of the file before that content, which must not be read.
    pub(super) base: u64,
    /// The number of writes that the store accepts before it refuses one.
    pub(super) refuses_after: Option<u64>,
}

/// What the worker has said and done.
#[derive(Default)]
pub(super) struct Heard {
    pub(super) joins: Vec<WorkerId>,
    /// The jobs that the worker has passed to its user.
    pub(super) jobs: Vec<JobInfo>,
    /// The attempt in the last ping.
    pub(super) running: Option<(Task, Attempt)>,
    pub(super) report: Option<Report>,
    reported_at: Option<Duration>,
    /// The time from the last report to the next request for a task.
    pub(super) pause: Duration,
    pub(super) lost: Vec<Output>,
    /// For each question of a reducer, whether it said that it waits.
    pub(super) waits: Vec<bool>,
    /// The lengths of the reads of input.
    pub(super) reads: Vec<usize>,
    /// The output of the last reduce task, and whether it was committed.
    pub(super) output: (Vec<u8>, bool),
    pub(super) ended: Option<Result<(), Error>>,
}

#[derive(Clone, Default)]
struct Shared {
    orders: Rc<RefCell<Orders>>,
    heard: Rc<RefCell<Heard>>,
}

#[derive(Clone)]
pub(super) struct FakeCoordinator {
    pub(super) stage: Stage,
    pub(super) world: World,
    pub(super) node: NodeId,
    pub(super) worker: NodeId,
    caller: NodeId,
    shared: Shared,
    attempts: Rc<Cell<u32>>,
}

impl FakeCoordinator {
    pub(super) fn new(stage: &Stage) -> FakeCoordinator {
        let (world, shared) = (stage.world(), Shared::default());
        let (served, worked) = (shared.clone(), shared.clone());
        let node = world.node("coordinator", move || served.clone().serve(world));
        let worker = world.node("w0", move || {
            let shared = worked.clone();
            async move {
                let Some(config) = shared.orders.borrow().config.clone() else { return };
                let ended = worker::run(config).await;
                shared.heard.borrow_mut().ended = Some(ended);
            }
        });
        let (stage, caller) = (stage.clone(), add_caller(world));
        FakeCoordinator { stage, world, node, worker, caller, shared, attempts: Rc::default() }
    }

    pub(super) fn orders(&self) -> RefMut<'_, Orders> {
        self.shared.orders.borrow_mut()
    }

    /// Returns a part of what the worker has said and done.
    pub(super) fn heard<T>(&self, part: impl FnOnce(&mut Heard) -> T) -> T {
        part(&mut self.shared.heard.borrow_mut())
    }

    /// Returns the default configuration, with the applications of these stories.
    pub(super) fn config(&self) -> Config {
        let (orders, heard) = (Rc::downgrade(&self.shared.orders), self.shared.heard.clone());
        let delay = move || orders.upgrade().map_or(Duration::ZERO, |orders| orders.borrow().delay);
        Config {
            announce: Some(address(0)),
            find: apps::find,
            joined: Some(Rc::new(move |job| heard.borrow_mut().jobs.push(job.clone()))),
            toil: Some(Rc::new(move |_| Box::pin(sleep(delay())))),
            bugs: kit::planted_bugs(&self.stage),
            ..Config::of("coordinator:7000")
        }
    }

    /// Starts a new worker on an empty disk, for a job with this application and number of parts.
    pub(super) async fn begin(&self, config: &Config, app: &str, reduces: u32) {
        clear(self.world, self.worker);
        // Messages of the last worker may be on their way.
        restart(self.world, self.node).await;
        let job =
            JobInfo { job: ID, app: app.to_owned(), args: Vec::new(), maps: 1, reduces, ping_every: PING };
        *self.orders() = Orders { config: Some(config.clone()), job: Some(job), ..Orders::default() };
        self.heard(std::mem::take);
        restart(self.world, self.worker).await;
    }

    fn assign(&self, assignment: impl FnOnce(Attempt) -> Assignment) -> Attempt {
        let attempt = Attempt { epoch: 1, number: self.attempts.replace(self.attempts.get() + 1) };
        self.heard(|heard| (heard.report, heard.output, heard.reads) = Default::default());
        self.orders().next = Some(assignment(attempt));
        attempt
    }

    /// Assigns a map task for a range of a file with this content.
    pub(super) fn assign_split(&self, map: u32, content: &[u8], offset: u64, length: u64) -> Output {
        self.orders().input = content.to_vec();
        let base = self.orders().base;
        let input = Input {
            path: "in/0.txt".into(),
            length: base + content.len() as u64,
            version: 0,
            copies: vec![],
        };
        let split = Split { input: 0, offset: base + offset, length };
        (map, self.assign(|attempt| Assignment::Map { map, attempt, split, input, skip: Vec::new() }))
    }

    pub(super) fn assign_map(&self, map: u32, content: &[u8]) -> Output {
        self.assign_split(map, content, 0, content.len() as u64)
    }

    /// Assigns a reduce task that needs `of` outputs, of which the story is said to have these.
    pub(super) fn assign_reduce(&self, reduce: u32, outputs: &[Output], of: usize) -> Attempt {
        let places = vec![Place { address: "coordinator:7000".to_owned(), maps: outputs.to_vec() }];
        self.orders().located = Some(Located::Here { places, of: of as u32 });
        self.assign(|attempt| Assignment::Reduce { reduce, attempt, skip: Vec::new() })
    }

    /// Waits for the report of the assigned attempt.
    pub(super) async fn report(&self) -> Report {
        let has_reported = || self.heard(|heard| heard.report.is_some());
        let waits = || self.heard(|heard| format!("no report; the worker's end: {:?}", heard.ended));
        self.stage.converges(ms(20_000), "a worker reports each attempt", has_reported, waits).await;
        self.heard(|heard| heard.report.take()).expect("it has been waited for")
    }

    /// Waits for the assigned attempt, which must be completed. Returns its counters.
    pub(super) async fn completion(&self) -> Counters {
        let report = self.report().await;
        self.stage
            .claim(report.is_ok(), "an attempt does not fail without a reason", || format!("{report:?}"));
        report.unwrap_or_default()
    }

    pub(super) async fn map(&self, map: u32, content: &[u8]) -> Output {
        let output = self.assign_map(map, content);
        self.completion().await;
        output
    }

    /// Executes a reduce task. Returns its counters.
    pub(super) async fn reduce(&self, reduce: u32, outputs: &[Output]) -> Counters {
        self.assign_reduce(reduce, outputs, outputs.len());
        self.completion().await
    }

    /// Checks that the last reduce task has committed these bytes.
    pub(super) fn expect_output(&self, expected: &[u8]) {
        let (found, is_committed) = self.heard(|heard| heard.output.clone());
        self.stage.claim(is_committed && found == expected, "the output is that of a sequential run", || {
            let same = found.iter().zip(expected).take_while(|(found, expected)| found == expected).count();
            format!(
                "{} bytes for {}, equal up to byte {same}; committed: {is_committed}",
                found.len(),
                expected.len()
            )
        });
    }

    /// Checks that the worker has as many map outputs, and no other file.
    pub(super) fn expect_files(&self, outputs: usize) {
        let names = files(self.world, self.worker, "worker");
        let is_clean = names.len() == outputs && names.iter().all(|name| is_map_output(name));
        self.stage.claim(is_clean, "workers remove files that they no longer need", || {
            format!("{names:?} for {outputs} map outputs")
        });
    }

    /// Checks whether the worker serves the first two parts of an output. It must not for another job.
    pub(super) async fn expect_served(&self, (map, attempt): Output, is_served: bool) {
        for (job, part) in [(ID, 0), (ID, 1), (ID + 1, 0)] {
            let is_served = is_served && job == ID;
            let fetch = Fetch { job, part, wanted: vec![(map, attempt, 0)] };
            let fetched = call(self.world, self.caller, "w0:7100", fetch).await;
            let found = fetched.map(|fetched| fetched.pieces != [Piece::NotHere]);
            expect(
                &self.stage,
                "a worker serves exactly the outputs that are in use",
                found,
                Some(is_served),
            );
        }
    }
}

impl Shared {
    fn on<R: Request>(
        &self,
        server: &mut Server,
        reply: impl Fn(R, &mut Orders, &mut Heard) -> R::Reply + 'static,
    ) {
        let shared = self.clone();
        server.on(move |_, request| {
            std::future::ready(reply(
                request,
                &mut shared.orders.borrow_mut(),
                &mut shared.heard.borrow_mut(),
            ))
        });
    }

    async fn serve(self, world: World) -> std::io::Result<()> {
        let mut server = Server::bind("0.0.0.0:7000").await?;
        self.serve_coordinator(&mut server, world);
        self.serve_store(&mut server);
        // The worker fetches its own outputs through this node, because rules see only messages between nodes.
        server.on_maybe(async |_, fetch: Fetch| rpc::call("w0:7100", &fetch, ms(1000)).await.ok());
        server.serve().await
    }

    fn serve_coordinator(&self, server: &mut Server, world: World) {
        self.on(server, |join: Join, orders, heard| {
            heard.joins.push(join.worker);
            orders.is_unknown = false;
            let is_buried = std::mem::take(&mut orders.is_buried);
            orders.job.clone().filter(|_| !is_buried).map_or(Joined::Buried, Joined::Welcome)
        });
        self.on(server, move |_: Ask, orders, heard| {
            if let Some(reported_at) = heard.reported_at.take() {
                heard.pause = world.now() - reported_at;
            }
            Box::new(orders.next.take().unwrap_or(Assignment::Wait))
        });
        self.on(server, |ping: Ping, orders, heard| {
            heard.running = ping.running;
            match ping.running {
                _ if orders.is_unknown => Pong::UnknownWorker,
                Some((_, attempt)) if orders.cancelled == Some(attempt) => Pong::Cancel,
                _ => Pong::Continue,
            }
        });
        self.on(server, |done: Done, orders, heard| {
            heard.report = Some(Ok(done.counters));
            Kept(!orders.has_lost)
        });
        self.on(server, move |failed: Failed, _, heard| {
            (heard.report, heard.reported_at) = (Some(Err(failed)), Some(world.now()));
        });
        self.on(server, |locate: Locate, orders, heard| {
            heard.lost = locate.lost;
            heard.waits.push(locate.waits);
            orders.located.clone().unwrap_or(Located::Cancel)
        });
    }

    fn serve_store(&self, server: &mut Server) {
        self.on(server, |read: ReadInput, orders, heard| {
            if read.input != 0
                || read.offset < orders.base
                || orders.job.as_ref().is_none_or(|job| job.job != read.job)
            {
                return Err(format!("there is no input for {read:?}"));
            }
            let rest = orders.input.get((read.offset - orders.base) as usize..).unwrap_or_default();
            let bytes = &rest[..rest.len().min(read.length as usize)];
            heard.reads.push(bytes.len());
            Ok(Bytes(bytes.to_vec()))
        });
        self.on(server, |write: WriteOutput, orders, heard| {
            let left = orders.refuses_after;
            orders.refuses_after = left.and_then(|left| left.checked_sub(1));
            if left == Some(0) {
                return Err(REFUSAL.to_owned());
            }
            heard.output.0.resize(write.offset as usize, 0);
            heard.output.0.extend(write.bytes.0);
            Ok(())
        });
        self.on(server, |commit: CommitOutput, _, heard| {
            heard.output.1 = commit.length == heard.output.0.len() as u64;
            Ok(())
        });
    }
}
