//! A process leaves its static variables in place after its turn. All other code must still see its own.

use std::future::{pending, poll_fn};
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll, Wake, Waker};
use std::thread;
use std::time::Duration;

use stormglass_sim::schedule::{Dice, Event, Strategy};
use stormglass_sim::{Config, Seed, Sim, World, process, task, time};

use crate::{in_fork, run};

const MS: Duration = Duration::from_millis(1);

/// The number of the process that uses this copy, and 0 in the test.
static OWNER: AtomicU64 = AtomicU64::new(0);

/// Sets the variable, and checks it in many turns.
fn take_turns(number: u64) {
    OWNER.store(number, Relaxed);
    for _ in 0..100 {
        thread::sleep(MS * number as u32);
        assert_eq!(OWNER.load(Relaxed), number);
    }
}

fn start_processes(world: World) {
    for number in 1..=3 {
        world.process(&format!("p{number}"), move || take_turns(number));
    }
}

/// Returns a time between two turns of the processes.
fn between_turns() -> Duration {
    10 * MS + MS / 2
}

#[test]
fn tasks_and_watchers_see_the_variables_of_the_test() {
    let test = |world: World, is_watched: bool| async move {
        start_processes(world);
        if is_watched {
            world.watch("owner", || (OWNER.load(Relaxed) == 0).then_some(()).ok_or_else(String::new));
        }
        let check = async |period| {
            for _ in 0..20 {
                time::sleep(period).await;
                assert_eq!(OWNER.load(Relaxed), 0);
            }
        };
        world.node("native", move || check(between_turns()));
        check(2 * between_turns()).await;
    };
    for result in [
        run(1, |world| test(world, false)),
        run(1, |world| test(world, true)),
        run(1, |world| process::on_threads(test(world, false))),
    ] {
        assert!(result.is_ok(), "{result:?}");
    }
}

/// Stores the variable, plus one, when it is woken.
#[derive(Default)]
struct Witness(AtomicU64);

impl Wake for Witness {
    fn wake(self: Arc<Self>) {
        self.0.store(OWNER.load(Relaxed) + 1, Relaxed);
    }
}

#[test]
fn a_waker_sees_the_variables_of_the_test() {
    let result = run(1, |world| async move {
        start_processes(world);
        let witness = Arc::new(Witness::default());
        let waker = Waker::from(witness.clone());
        let _task = task::spawn(async move {
            let mut sleep = pin!(time::sleep(between_turns()));
            poll_fn(|_| Poll::Ready(_ = sleep.as_mut().poll(&mut Context::from_waker(&waker)))).await;
            pending::<()>().await;
        });
        time::sleep(2 * between_turns()).await;
        assert_eq!(witness.0.load(Relaxed), 1);
    });
    assert!(result.is_ok(), "{result:?}");
}

struct Checking;

impl Strategy for Checking {
    fn choose(&mut self, _: &[Event], _: &mut Dice) -> usize {
        assert_eq!(OWNER.load(Relaxed), 0);
        0
    }
}

#[test]
fn a_strategy_and_the_code_after_the_run_see_the_variables_of_the_test() {
    let worlds: [fn(Config) -> Sim; 2] =
        [|config| Sim::with(Seed(1), config), |config| Sim::scheduled(Seed(1), config, Box::new(Checking))];
    for new in worlds {
        let result = in_fork(Duration::from_secs(60), || {
            // The limit ends the run after the turn of a process.
            let outcome = new(Config { max_time: Some(between_turns()), ..Config::default() }).run(|world| {
                start_processes(world);
                pending::<()>()
            });
            let has_panicked =
                outcome.findings.iter().any(|it| it.kind == stormglass_sim::FindingKind::Panic);
            vec![OWNER.load(Relaxed) as u8, has_panicked.into()]
        });
        assert_eq!(result.unwrap(), [0, 0]);
    }
}

#[test]
fn a_process_that_shares_a_variable_takes_turns_with_one_that_does_not() {
    static NAME: LazyLock<String> = LazyLock::new(|| "borrowed".to_owned());
    let result = run(1, |world| async move {
        let name: &'static String = &NAME;
        start_processes(world);
        world.process("borrower", move || {
            take_turns(4);
            assert_eq!(name, "borrowed");
        });
        time::sleep(1000 * MS).await;
        assert_eq!((OWNER.load(Relaxed), name.as_str()), (0, "borrowed"));
    });
    assert!(result.is_ok(), "{result:?}");
}
