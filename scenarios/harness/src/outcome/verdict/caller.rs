//! Finds in a backtrace where the code under test has made a call that is refused, or that panics within std.

/// The crates whose functions only pass a call on.
const PASSING: [&str; 8] = ["__rustc", "std", "core", "alloc", "stormglass_sim", "libc", "rustix", "nix"];

/// Returns the innermost Rust function of a backtrace outside of the `PASSING` crates, with its location if known.
pub(crate) fn caller(backtrace: &str) -> Option<String> {
    let mut lines = backtrace.lines().map(str::trim);
    let function = lines.find_map(|line| {
        let (number, function) = line.split_once(": ")?;
        // Skip C functions, whose names have no `::`.
        let (owner, _) = function.trim_start_matches(['<', '&']).split_once("::")?;
        (number.parse::<u32>().is_ok() && !PASSING.contains(&owner) && !owner.contains(' '))
            .then_some(function)
    })?;
    Some(match lines.next().and_then(|line| line.strip_prefix("at ")) {
        Some(line) => format!("{function} ({line})"),
        None => function.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_simulator_and_std_are_skipped() {
        let frames = "   0: stormglass_sim::engine::libc_hooks::refused\n      at ./sim/src/a.rs:1:2\n   1: <unknown>\n   2: posix_spawn
           3: <std::process::Command as core::fmt::Debug>::fmt\n   4: server::backup::run\n";
        assert_eq!(caller(frames).unwrap(), "server::backup::run");
        let with_line = format!("{frames}      at ./src/backup.rs:7:9\n   5: server::main");
        assert_eq!(caller(&with_line).unwrap(), "server::backup::run (./src/backup.rs:7:9)");
        assert_eq!(caller("disabled backtrace"), None);
    }
}
