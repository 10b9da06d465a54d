//! The place in a program's own code at which a thread is, from its backtrace.

use std::backtrace::Backtrace;

use crate::engine::backtrace::{Frame, frames};

impl Frame<'_> {
    /// Returns whether this is code of the program or of a crate that it uses, and not of std, libc or the simulator.
    fn is_of_program(&self) -> bool {
        let function = self.function.trim_start_matches(['<', '&']);
        let is_of = |name: &str| function.strip_prefix(name).is_some_and(|rest| rest.starts_with([':', '[']));
        // With line tables alone, a function that is inlined has no path.
        let is_rust =
            if self.source.is_empty() { function.contains("::") } else { self.source.contains(".rs:") };
        is_rust
            && !["std", "core", "alloc", "__rustc", "stormglass_sim"].into_iter().any(is_of)
            && !self.is_in_runtime_source()
    }
}

/// Returns the innermost place in the program. If that is in a dependency, also the user's line that has led there.
pub(super) fn of(backtrace: &Backtrace) -> Option<String> {
    // Unlike the short form, this one does not depend on the working directory.
    in_text(&format!("{backtrace:#}"))
}

fn in_text(backtrace: &str) -> Option<String> {
    let mut frames = frames(backtrace).filter(Frame::is_of_program);
    let inner = frames.next()?;
    let is_own = |frame: &Frame<'_>| !frame.is_of_dependency() && !frame.source.is_empty();
    Some(match frames.find(is_own).filter(|_| inner.is_of_dependency()) {
        Some(own) => format!("{}, called from {}", inner.describe(), own.describe()),
        None => inner.describe(),
    })
}

#[cfg(test)]
mod tests {
    use super::in_text;

    #[test]
    fn the_place_is_in_the_program_and_the_same_on_all_machines() {
        let backtrace = "
           0:     0x55a1 - stormglass_sim::linux::linked::points::point::h01
           1:     0x55a2 - __tsan_atomic32_load
           2:     0x55a3 - core::sync::atomic::atomic_load::h02
                       at /rustc/5980/library/core/src/sync/atomic.rs:3906:24
           3:     0x55a4 - <queue::Sender<T> as core::ops::drop::Drop>::drop::h03
                       at /ada/.cargo/registry/src/index/queue-1.2.3/src/lib.rs:41:9
           4:     0x55a5 - shop::serve::h04
                       at /ada/shop/src/orders/mod.rs:7:5";
        let place = "queue-1.2.3/src/lib.rs:41, called from src/orders/mod.rs:7";
        assert_eq!(in_text(backtrace).as_deref(), Some(place));
        assert_eq!(in_text("0: 0x1 - shop::serve::h04").as_deref(), Some("shop::serve"));
        assert_eq!(in_text("0: 0x1 - <unknown>"), None);
    }

    #[test]
    fn inlined_functions_are_told_apart_by_their_files() {
        let backtrace = concat!(
            "0: 0x1 - unguarded<std::backtrace::Backtrace>\n at ",
            env!("CARGO_MANIFEST_DIR"),
            "/src/guard/mod.rs:1:1\n1: 0x1 - abort\n at ./stdlib/abort.c:79:7\n2: 0x1 - serve\n at /shop/src/main.rs:7:5"
        );
        assert_eq!(in_text(backtrace).as_deref(), Some("src/main.rs:7"));
    }
}
