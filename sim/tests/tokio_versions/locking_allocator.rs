//! Tests parallel tasks in a program whose allocator takes a lock of std. A switch within that lock would allocate.
#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use stormglass_sim::{Seed, Sim, guard};

struct Counting(Mutex<usize>);

// SAFETY: all memory comes from the system's allocator, and goes back to it.
unsafe impl GlobalAlloc for Counting {
    #[inline(always)]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        *self.0.lock().unwrap() += 1;
        // SAFETY: the caller keeps the same contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the caller keeps the same contract.
        unsafe { System.dealloc(block, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting(Mutex::new(0));

/// Returns the first finding of a run in which two tasks add to a counter, and allocate in between.
fn finding(seed: u64, is_atomic: bool) -> String {
    let add = move |count: Arc<Mutex<u64>>| async move {
        for _ in 0..50 {
            let mut guard = count.lock().unwrap();
            let seen = std::hint::black_box(Box::new(*guard));
            // SAFETY: frees the block with its layout. This copy of the allocator's code is in the task.
            unsafe { ALLOCATOR.dealloc(ALLOCATOR.alloc(Layout::new::<u64>()), Layout::new::<u64>()) };
            if !is_atomic {
                drop(guard);
                guard = count.lock().unwrap();
            }
            *guard = *seen + 1;
        }
    };
    let main = move || async move {
        let count = Arc::new(Mutex::new(0));
        for task in [(); 2].map(|()| tokio::spawn(add(count.clone()))) {
            task.await.unwrap();
        }
        assert_eq!(*count.lock().unwrap(), 100, "RACE");
    };
    let text = guard::in_fork(Duration::from_secs(5), || {
        let mut sim = Sim::new(Seed(seed));
        let outcome = sim.run(|world| async move { world.wait(world.process("server", main)).await });
        assert_eq!(sim.missing_points(), None);
        outcome.findings.first().map(ToString::to_string).unwrap_or_default().into()
    });
    String::from_utf8(text.unwrap()).unwrap()
}

#[test]
fn races_are_found_and_correct_runs_end() {
    assert!((1..=20).any(|seed| finding(seed, false).contains("RACE")));
    for seed in 1..=20 {
        assert_eq!(finding(seed, true), "", "seed {seed}");
    }
}
