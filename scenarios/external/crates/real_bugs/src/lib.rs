//! What the cases share. Each is a program with the commands of Stormglass, and with `stress`, which repeats its workload on
//! the host.

mod heap;
pub mod store;
mod stress;

use std::any::Any;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

pub use futures::executor::block_on;
use stormglass::sim::NodeId;
pub use stormglass::{Stage, Story, Weather};
pub use {futures, tokio};

/// The name of each case's story.
pub const STORY: &str = "bug/workload";

/// Runs the command line of a case. `round` is its workload on the host, if it needs no faults.
pub fn main(story: Story, round: Option<fn()>) -> ExitCode {
    if std::env::args().nth(1).as_deref() != Some("stress") {
        return stormglass::cli(vec![story]);
    }
    round.map_or_else(|| println!("needs faults"), stress::repeat);
    // Threads may hang.
    std::process::exit(0)
}

/// Runs the command line of a case that is one process, which must end without a panic.
pub fn threads(claim: &'static str, program: fn()) -> ExitCode {
    let story =
        move |stage: Stage| async move { Program::start(&stage, "program", program).ends(&stage).await };
    main(Story::new(STORY, claim, story), Some(program))
}

/// A process that is meant to end.
pub struct Program {
    pub node: NodeId,
    has_ended: Arc<AtomicBool>,
}

impl Program {
    pub fn start(stage: &Stage, name: &str, main: fn()) -> Program {
        let has_ended = Arc::new(AtomicBool::new(false));
        let flag = has_ended.clone();
        let node = stage.world().process(name, move || {
            main();
            flag.store(true, Ordering::Relaxed);
        });
        Program { node, has_ended }
    }

    pub async fn ends(&self, stage: &Stage) {
        let has_ended = || self.has_ended.load(Ordering::Relaxed);
        stage.converges(Duration::from_secs(60), "the program ends", has_ended, || "it waits".into()).await;
    }
}

/// Runs `each` on several threads, with their numbers, and returns the results.
pub fn in_parallel<T: Send>(threads: usize, each: impl Fn(usize) -> T + Sync) -> Vec<T> {
    let each = &each;
    std::thread::scope(|scope| {
        let started: Vec<_> = (0..threads).map(|number| scope.spawn(move || each(number))).collect();
        started
            .into_iter()
            .map(|thread| thread.join().unwrap_or_else(|panic| repeat_panic(&*panic)))
            .collect()
    })
}

/// Re-raises the panic of a joined thread. Stormglass reports only panics of a process's main thread.
fn repeat_panic(payload: &(dyn Any + Send)) -> ! {
    let message = payload.downcast_ref::<String>().map(String::as_str).or(payload.downcast_ref().copied());
    panic!("{}", message.unwrap_or("a thread has panicked"))
}

/// Returns a random number. In a world it comes from the seed.
pub fn below(limit: usize) -> usize {
    thread_local! {
        static NUMBERS: std::cell::RefCell<fastrand::Rng> = {
            use std::hash::{BuildHasher, RandomState};
            fastrand::Rng::with_seed(RandomState::new().hash_one(0)).into()
        };
    }
    NUMBERS.with_borrow_mut(|numbers| numbers.usize(..limit))
}

/// Stands for what a thread does between two operations: mostly nothing, sometimes a yield or a short sleep.
pub fn dawdle() {
    match below(5) {
        0 => std::thread::yield_now(),
        1 => std::thread::sleep(Duration::from_micros(below(40) as u64)),
        _ => {}
    }
}

pub fn millis(millis: usize) -> Duration {
    Duration::from_millis(millis as u64)
}
