//! The memory of processes that have crashed.

use std::hint::black_box;
use std::time::Duration;

use stormglass_sim::time;

use crate::run;

const SECOND: Duration = Duration::from_secs(1);
const BLOCK: usize = 16 << 20;

/// Returns the memory of this fork that no file backs.
fn anonymous_memory() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).unwrap();
    line.trim().trim_end_matches(" kB").parse::<usize>().unwrap() << 10
}

#[test]
#[cfg_attr(not(target_env = "gnu"), ignore = "needs glibc")]
fn large_blocks_leave_ram_at_a_restart_and_stay_valid() {
    let result = run(1, |world| async move {
        let (sender, receiver) = std::sync::mpsc::channel();
        let node = world.process("node", move || {
            sender.send(black_box(vec![7_u8; BLOCK])).unwrap();
            std::thread::sleep(100 * SECOND);
        });
        time::sleep(SECOND).await;
        let before = anonymous_memory();
        for _ in 0..4 {
            world.crash(node);
            world.restart(node);
            time::sleep(SECOND).await;
        }
        assert!(anonymous_memory() < before + BLOCK);
        let mut first = receiver.try_recv().unwrap();
        first.extend_from_slice(&vec![8; BLOCK]);
        assert!(first == [vec![7; BLOCK], vec![8; BLOCK]].concat());
    });
    assert!(result.is_ok(), "{result:?}");
}
