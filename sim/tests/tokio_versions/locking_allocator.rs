//! Tests parallel tasks in a program whose allocator takes a lock of std. A switch within that lock would allocate.
#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::Mutex;
use std::time::Duration;

use stormglass_sim::{Seed, Sim, guard};

struct Counting(Mutex<usize>);

// SAFETY: all memory comes from the system's allocator, and goes back to it.
unsafe impl GlobalAlloc for Counting {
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

#[test]
fn the_run_ends_and_names_its_missing_points() {
    for seed in 1..=20 {
        let text = guard::in_fork(Duration::from_secs(5), || {
            let mut sim = Sim::new(Seed(seed));
            sim.set_workers(2);
            let outcome = sim.run(|world| async move {
                let server = world.process("server", || async {
                    for _ in 0..100 {
                        tokio::spawn(async { vec![0_u8; 100] }).await.unwrap();
                    }
                });
                world.wait(server).await
            });
            assert!(outcome.findings.is_empty(), "{:?}", outcome.findings);
            sim.missing_points().unwrap_or_default().into()
        });
        assert!(String::from_utf8(text.unwrap()).unwrap().contains("the global allocator"));
    }
}
