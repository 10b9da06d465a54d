//! Suggests the Cargo profile of the tutorials when a test is slow without it.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use stormglass_sim::guard;

use crate::support::print_note;

const PROFILE: &str = include_str!("profile.toml");

/// The CPU time from which the runs of a test count as slow, in seconds.
const SLOW: f64 = 10.0;

/// Whether the advice is yet to be given.
struct ProfileAdvice(AtomicBool);

impl ProfileAdvice {
    const fn new(is_optimised: bool) -> Self {
        Self(AtomicBool::new(!is_optimised))
    }

    fn take(&self, cpu_seconds: f64) -> Option<String> {
        (cpu_seconds >= SLOW && self.0.swap(false, Relaxed)).then(|| {
            format!(
                "this test is not optimised. Its seeds run several times as fast with this in the Cargo.toml of your \
                 workspace:\n\n{PROFILE}"
            )
        })
    }
}

/// Prints the profile if runs have taken this long without optimisation, once for all tests of the program.
pub(super) fn suggest_if_slow(cpu_seconds: f64) {
    static ADVICE: ProfileAdvice = ProfileAdvice::new(guard::IS_OPTIMISED);
    if let Some(advice) = ADVICE.take(cpu_seconds) {
        print_note(advice);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_slow_unoptimised_test_gets_the_profile_and_only_once() {
        assert_eq!(ProfileAdvice::new(true).take(SLOW), None);
        let advice = ProfileAdvice::new(false);
        assert_eq!(advice.take(SLOW / 2.0), None);
        assert!(advice.take(SLOW).is_some_and(|text| text.ends_with(PROFILE)));
        assert_eq!(advice.take(SLOW), None);
    }
}
