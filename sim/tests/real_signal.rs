//! A real signal. This is the only test of its program: the signal is for the whole process, and a child process that starts
//! keeps the sockets of other tests open for a moment.

use std::time::Duration;

use stormglass_sim::time::timeout;
use stormglass_sim::{real, signal};

#[test]
fn a_signal_that_comes_while_nothing_waits_is_not_lost() {
    let ended = real::block_on(async {
        timeout(Duration::from_millis(10), signal::terminate()).await.expect_err("no signal yet");
        let number = std::process::id().to_string();
        let sent = std::process::Command::new("kill").args(["-TERM", &number]).status().expect("a program");
        assert!(sent.success());
        timeout(Duration::from_secs(60), signal::terminate()).await.is_ok()
    });
    assert!(ended.expect("a runtime"));
}
