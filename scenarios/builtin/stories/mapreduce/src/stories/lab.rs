//! The seven tests of 6.5840's first lab, with eight input files, ten output files, and ten seconds per task.
//! The lab's applications observe the workers by process ids and shared files; here the story does it.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_mapreduce::message::Task;
use stormglass_sim::node::abort;
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;

use super::cluster::Cluster;
use super::setup::{Costs, Setup, between};

const FILES: usize = 8;
const REDUCES: u32 = 10;

pub(super) const WORD_COUNT: &str = "mapreduce/lab_word_count";
pub(super) const EARLY_EXIT: &str = "mapreduce/lab_early_exit";

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(WORD_COUNT, "Three workers count words correctly", |stage| word_count(stage, "wc", 3)),
        Story::new("mapreduce/lab_indexer", "Two workers build a correct index", |stage| {
            word_count(stage, "indexer", 2)
        }),
        Story::new("mapreduce/lab_map_parallelism", "Map tasks run in parallel", |stage| {
            parallelism(stage, 1, |task| matches!(task, Task::Map(_)))
        }),
        Story::new("mapreduce/lab_reduce_parallelism", "Reduce tasks run in parallel", |stage| {
            parallelism(stage, 2, |task| matches!(task, Task::Reduce(_)))
        }),
        Story::new("mapreduce/lab_job_count", "Without failures, every map task is executed once", job_count)
            .sometimes("a late worker was told that the job is over"),
        Story::new(EARLY_EXIT, "Workers and coordinator end only when the output is complete", early_exit),
        Story::new(
            "mapreduce/lab_crash",
            "The output is correct although workers crash or are slow at every task",
            crash,
        )
        .sometimes("a worker was declared dead")
        .limit(Duration::from_secs(8000)),
    ]
}

fn setup(stage: &Stage, workers: usize) -> Setup {
    let mut setup = Setup::new(stage, FILES);
    (setup.workers, setup.reduces) = (workers, REDUCES);
    setup
}

async fn word_count(stage: Stage, app: &'static str, workers: usize) {
    let mut setup = setup(&stage, workers);
    setup.app = app;
    let cluster = Cluster::new(&stage, setup);
    cluster.finish(Duration::from_secs(45)).await;
    leave(&stage, &cluster, workers).await;
}

/// Waits until the coordinator and all workers have ended.
async fn leave(stage: &Stage, cluster: &Cluster, workers: usize) {
    let seen = &cluster.seen;
    let left = || seen.left.borrow().len() == workers && seen.over.get();
    let who = || format!("only the workers {:?} of {workers} have ended", seen.left.borrow().keys());
    stage.converges(Duration::from_secs(10), "all nodes end with the job", left, who).await;
}

/// Checks that at least `least` tasks start while another one is running. Each task that `counts` selects
/// takes a second.
async fn parallelism(stage: Stage, least: usize, counts: fn(Task) -> bool) {
    #[derive(Default)]
    struct Gauge {
        now: usize,
        together: usize,
        who: BTreeSet<usize>,
    }
    impl Gauge {
        fn begin(&mut self, worker: usize) {
            self.who.insert(worker);
            self.now += 1;
            self.together += usize::from(self.now == 2);
        }
    }
    let gauge = Rc::new(RefCell::new(Gauge::default()));
    let shared = gauge.clone();
    let mut setup = setup(&stage, 2);
    setup.costs = Rc::new(move |worker, task| {
        let gauge = shared.clone();
        Box::pin(async move {
            if counts(task) {
                gauge.borrow_mut().begin(worker);
                sleep(Duration::from_secs(1)).await;
                gauge.borrow_mut().now -= 1;
            }
        })
    });
    let cluster = Cluster::new(&stage, setup);
    cluster.finish(Duration::from_secs(45)).await;
    let gauge = gauge.borrow();
    let shared = gauge.together >= least && gauge.who.len() == 2;
    stage.claim(shared, "tasks run in parallel on two workers", || {
        format!("{} tasks started while another was running, on {} workers", gauge.together, gauge.who.len())
    });
}

/// Map tasks take 2 to 5 seconds. Two of the four workers start late, perhaps after the end of the job.
async fn job_count(stage: Stage) {
    let world = stage.world();
    let mut setup = setup(&stage, 4);
    setup.costs = Rc::new(|_, task| {
        Box::pin(async move {
            if let Task::Map(_) = task {
                sleep(Duration::from_millis(2000 + below(3000))).await;
            }
        })
    });
    let cluster = Cluster::new(&stage, setup);
    for late in &cluster.workers[2..] {
        world.crash(*late);
    }
    sleep(Duration::from_millis(world.stream("late").below(40_000))).await;
    for late in &cluster.workers[2..] {
        world.restart(*late);
    }
    cluster.finish(Duration::from_secs(45)).await;
    let maps = cluster.counts().maps;
    stage.claim(maps == FILES as u64, "every map task is assigned once", || {
        format!("{maps} map tasks were assigned")
    });
    // A worker that starts after the end of the coordinator ends after a minute.
    let gone = || {
        let (left, alone) = (cluster.seen.left.borrow(), cluster.seen.alone.borrow());
        (0..2).all(|early| left.contains_key(&early))
            && (2..4).all(|late| left.contains_key(&late) || alone.contains(&late))
    };
    let who = || format!("only the workers {:?} have ended", cluster.seen.left.borrow().keys());
    stage.converges(Duration::from_secs(75), "all nodes end with the job", gone, who).await;
    if cluster.seen.alone.borrow().is_empty() {
        stage.sometimes("a late worker was told that the job is over");
    }
}

/// Two of the reduce tasks take three seconds longer.
async fn early_exit(stage: Stage) {
    let mut setup = setup(&stage, 3);
    let usual = between(10, 100);
    let costs: Costs = Rc::new(move |worker, task| {
        let usual = usual(worker, task);
        Box::pin(async move {
            usual.await;
            if let Task::Reduce(3 | 7) = task {
                sleep(Duration::from_secs(3)).await;
            }
        })
    });
    setup.costs = costs;
    let cluster = Cluster::new(&stage, setup);
    let one_left = || !cluster.seen.left.borrow().is_empty() || cluster.seen.over.get();
    stage
        .converges(Duration::from_secs(45), "the first node ends", one_left, || {
            "no node has ended".to_owned()
        })
        .await;
    stage.claim(cluster.counts().done > 0, "no node ends before the job is done", || {
        format!("only the workers {:?} have ended", cluster.seen.left.borrow().keys())
    });
    leave(&stage, &cluster, 3).await;
}

/// At each call of the map function (once per file) or reduce function (once per word), a worker crashes,
/// sleeps for up to ten seconds, or continues, each with probability 1/3 as in the lab. Three of the four
/// workers are restarted. In the lab, the output of a map task survives its worker; here the task is
/// repeated.
async fn crash(stage: Stage) {
    let world = stage.world();
    let mut setup = setup(&stage, 4);
    // The lab's coordinator has no limit for failures.
    setup.policy.max_failures = u32::MAX;
    let calls = setup.reduce_calls();
    setup.costs = Rc::new(move |_, task| {
        let calls = match task {
            Task::Map(_) => 1,
            Task::Reduce(reduce) => calls.get(&reduce).copied().unwrap_or(0),
        };
        Box::pin(async move {
            for _ in 0..calls {
                match below(3) {
                    0 => abort(),
                    1 => sleep(Duration::from_millis(below(10_000))).await,
                    _ => {}
                }
            }
        })
    });
    let cluster = Cluster::new(&stage, setup);
    let respawned = cluster.workers[1..].to_vec();
    let respawn = async {
        loop {
            sleep(Duration::from_secs(1)).await;
            respawned
                .iter()
                .filter(|worker| !world.is_up(**worker))
                .for_each(|worker| world.restart(*worker));
        }
    };
    let finish = std::pin::pin!(cluster.finish(Duration::from_secs(6000)));
    _ = futures::future::select(finish, std::pin::pin!(respawn)).await;
}
