//! Warns the user on platforms where the code under test can bypass the simulator.

use std::io::Write;
use std::sync::Once;

/// Prints a one-time warning to standard error if this platform cannot intercept all calls.
pub fn warn_of_platform() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        if let Some(notice) = notice(std::env::consts::ARCH, super::COVERED) {
            // Write to stderr directly: the test runner would capture `eprintln!`, and hide the
            // warning if the test passes.
            super::suspend(|| _ = std::io::stderr().write_all(notice.as_bytes()));
        }
    });
}

/// Returns the warning for a platform, or `None` if it needs none: x86-64 intercepts all calls, and
/// a platform without linked processes has no simulated kernel to bypass.
fn notice(architecture: &str, has_processes: bool) -> Option<String> {
    (has_processes && architecture != "x86_64").then(|| {
        format!(
            "stormglass: raw system calls cannot be intercepted on {architecture}. Code that bypasses libc, as \
             rustix and tempfile do, uses the host's real files, network and clock, and its runs may not repeat\n"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::notice;

    #[test]
    fn only_a_platform_without_the_trap_gets_a_notice() {
        assert!(notice("aarch64", true).unwrap().contains("cannot be intercepted on aarch64"));
        assert_eq!(notice("x86_64", true), None);
    }
}
