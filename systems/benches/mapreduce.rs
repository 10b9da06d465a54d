//! A simulation of the cluster in the MapReduce paper: 15,000 map tasks and 4,000 reduce tasks on 1,746
//! workers (§5.3 to §5.5). Coordinator, workers and store run their real code on a simulated network and
//! simulated disks. Only the durations of tasks are a model, with the constants below. Run by
//! `cargo xtask figure mapreduce`.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::figure::{self, Axis, Chart, Line};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, Seed, Sim, World};
use stormglass_systems::mapreduce::message::{Input, JobId, Split, Task};
use stormglass_systems::mapreduce::protocol::{Job, Policy, Progress};
use stormglass_systems::mapreduce::{coordinator, store, worker};

/// The sort of §5.3.
const MAPS: u32 = 15_000;
const REDUCES: u32 = 4_000;
const WORKERS: u32 = 1_746;

/// The mean durations of tasks on a normal machine, which vary by a fifth. With them, the map phase takes
/// about the first 200 of the paper's 891 seconds.
const MAP: Duration = Duration::from_secs(22);
const REDUCE: Duration = Duration::from_secs(230);

/// The factor by which tasks take longer on a slow machine. With it, stragglers end about 300 seconds after
/// all other tasks, as in the paper.
const SLOWER: f64 = 4.7;

/// The time at which workers are killed: "several minutes into the computation" (§5.5). They are restarted
/// after 5 seconds.
const KILLED_AT: Duration = Duration::from_secs(300);

const SEED: u64 = 2004;

const ID: JobId = 1;

#[derive(Clone, Copy)]
struct Plan {
    /// Slow workers per ten thousand.
    stragglers: u64,
    backups: bool,
    killed: usize,
    divisor: u32,
}

/// The result of a run.
struct Run {
    /// The second at which each percent of the reduce tasks was complete.
    curve: Vec<f64>,
    slow_workers: usize,
}

impl Run {
    fn seconds(&self) -> f64 {
        self.curve[self.curve.len() - 1]
    }

    fn line(&self, name: &str) -> Line {
        let points = (1..).zip(&self.curve).map(|(percent, second)| [*second, f64::from(percent)]);
        Line { name: format!("{name}: {:.0} s", self.seconds()), points: points.collect() }
    }
}

/// Slow workers per ten thousand.
const STRAGGLERS: [u64; 4] = [0, 10, 30, 100];

/// The index in `STRAGGLERS` of the paper's five in 1,746.
const USUAL: usize = 2;

fn main() {
    let divisor = std::env::args().nth(1).map_or(1, |text| text.parse().expect("a divisor of the cluster"));
    let simulate = |plan: Plan| Sim::new(Seed(SEED)).run(move |world| run(world, plan)).unwrap();
    let usual = Plan { stragglers: STRAGGLERS[USUAL], backups: true, killed: 0, divisor };
    let [without, with] = [false, true]
        .map(|backups| STRAGGLERS.map(|stragglers| simulate(Plan { stragglers, backups, ..usual })));
    let victims = 200 / divisor as usize;
    let killed = simulate(Plan { killed: victims, ..usual });

    let time = |run: &Run| format!("{:.0} s", run.seconds());
    let compared = |run: &Run, paper: f64| {
        format!(
            "{}, {:.2} times as long; the paper: {paper}",
            time(run),
            run.seconds() / with[USUAL].seconds()
        )
    };
    figure::table("<slow machines | <drawn | <without backup tasks | <with");
    for (index, name) in ["none", "0.1 %", "0.3 %, the usual run", "1.0 %"].into_iter().enumerate() {
        let slow = &without[index];
        let cell = if index == USUAL { compared(slow, 1.44) } else { time(slow) };
        println!("| {name} | {} | {cell} | {} |", slow.slow_workers, time(&with[index]));
    }
    println!("| 0.3 %, {victims} workers killed | {} | | {} |", killed.slow_workers, compared(&killed, 1.05));

    let longest = without.iter().chain([&killed]).map(Run::seconds).fold(0.0, f64::max);
    let top = (longest / 200.0).ceil() * 200.0;
    let by_rate = |name: &str, runs: &[Run; 4]| {
        let points = STRAGGLERS.iter().zip(runs).map(|(rate, run)| [*rate as f64 / 100.0, run.seconds()]);
        Line { name: name.to_owned(), points: points.collect() }
    };
    figure::picture(&[
        Chart {
            x: Axis::linear("seconds", top),
            y: Axis::linear("reduces complete, %", 100.0),
            lines: vec![
                with[USUAL].line("normal"),
                without[USUAL].line("no backup tasks"),
                killed.line("workers killed"),
            ],
        },
        Chart {
            x: Axis::linear("slow workers, %", 1.0),
            y: Axis::linear("seconds until done", top),
            lines: vec![by_rate("with backup tasks", &with), by_rate("without", &without)],
        },
    ]);
}

async fn run(world: World, plan: Plan) -> Run {
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_micros(100))));
    let (maps, reduces, workers) = (MAPS / plan.divisor, REDUCES / plan.divisor, WORKERS / plan.divisor);
    let output = store::Config {
        inputs: vec![],
        output: "out".into(),
        bugs: Default::default(),
        probe: Default::default(),
    };
    world.node("store", move || store::run("0.0.0.0:7001".to_owned(), ID, output.clone()));
    let completions: Rc<RefCell<Vec<f64>>> = Rc::default();
    let seen = completions.clone();
    let report = move |progress: &Progress| {
        let mut seen = seen.borrow_mut();
        let now = world.now().as_secs_f64();
        while (seen.len() as u32) < progress.reduces.0 {
            seen.push(now);
        }
    };
    let mut policy = Policy {
        dead_after: Duration::from_secs(30),
        ping_every: Duration::from_secs(5),
        ..Policy::default()
    };
    policy.backups = policy.backups.filter(|_| plan.backups);
    let config = coordinator::Config {
        policy,
        report: Some(Rc::new(report)),
        tick: Duration::from_secs(1),
        ..coordinator::Config::new(job(maps, reduces))
    };
    world.node("coordinator", move || {
        let config = config.clone();
        async move { coordinator::run(config).await.map(drop) }
    });
    let stream = world.stream("cluster");
    let slow: Vec<bool> = (0..workers).map(|_| stream.below(10_000) < plan.stragglers).collect();
    let crew: Vec<NodeId> = (0..).zip(&slow).map(|(number, slow)| add_worker(world, number, *slow)).collect();
    let stragglers = slow.into_iter().filter(|slow| *slow).count();
    if plan.killed > 0 {
        sleep(KILLED_AT).await;
        let mut crew = crew;
        stream.shuffle(&mut crew);
        crew[..plan.killed].iter().for_each(|worker| world.crash(*worker));
        sleep(Duration::from_secs(5)).await;
        crew[..plan.killed].iter().for_each(|worker| world.restart(*worker));
    }
    while completions.borrow().len() < reduces as usize {
        sleep(Duration::from_secs(1)).await;
    }
    let times = completions.borrow();
    let hundredths = (1..=100).map(|part| times[(part * times.len()).div_ceil(100).max(1) - 1]);
    Run { curve: hundredths.collect(), slow_workers: stragglers }
}

/// Returns a job without data: every split is empty, and so is every part.
fn job(maps: u32, reduces: u32) -> Job {
    Job {
        id: ID,
        app: "sort".into(),
        args: vec![],
        inputs: vec![Input { path: "in".into(), length: 0, version: 0, copies: vec![] }],
        splits: vec![Split { input: 0, offset: 0, length: 0 }; maps as usize],
        reduces,
    }
}

fn add_worker(world: World, number: u32, slow: bool) -> NodeId {
    let name = format!("w{number}");
    let config = worker::Config {
        store: "store:7001".into(),
        announce: Some(format!("{name}:7100")),
        poll: Duration::from_secs(1),
        reply: Duration::from_secs(10),
        toil: Some(Rc::new(move |task| {
            Box::pin(async move {
                let usual = if let Task::Map(_) = task { MAP } else { REDUCE };
                let factor = (0.8 + 0.4 * below(1000) as f64 / 1000.0) * if slow { SLOWER } else { 1.0 };
                sleep(usual.mul_f64(factor)).await;
            })
        })),
        ..worker::Config::of("coordinator:7000")
    };
    world.node(&name, move || worker::run(config.clone()))
}
