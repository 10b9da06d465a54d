//! Finds in a backtrace where the code under test has made a call that is refused, or that panics within a library.

use crate::outcome::code_site;

/// The crates whose functions only pass a call on.
const PASSING: [&str; 8] = ["__rustc", "std", "core", "alloc", "stormglass_sim", "libc", "rustix", "nix"];

struct Frame<'a> {
    /// The crate of the function.
    owner: &'a str,
    function: &'a str,
    location: Option<&'a str>,
}

/// Returns the Rust functions of a backtrace outside of the `PASSING` crates, the innermost first.
fn frames(backtrace: &str) -> impl Iterator<Item = Frame<'_>> {
    let lines = backtrace.lines().map(str::trim);
    lines.clone().zip(lines.skip(1).chain([""])).filter_map(|(line, next)| {
        let (number, function) = line.split_once(": ")?;
        // Skip C functions, whose names have no `::`.
        let (owner, _) = function.trim_start_matches(['<', '&']).split_once("::")?;
        (number.parse::<u32>().is_ok() && !PASSING.contains(&owner) && !owner.contains(' '))
            .then_some(Frame { owner, function, location: next.strip_prefix("at ") })
    })
}

/// Returns the innermost Rust function of a backtrace outside of the `PASSING` crates, with its location if known.
pub(crate) fn caller(backtrace: &str) -> Option<String> {
    let Frame { function, location, .. } = frames(backtrace).next()?;
    Some(location.map_or_else(|| function.to_owned(), |location| format!("{function} ({location})")))
}

/// Names the user's code that has led to a panic at `place`, which is in a library.
pub(super) fn code_of_caller(backtrace: &str, place: &str) -> Option<String> {
    let folders = place.replace('-', "_");
    let is_of_library = |frame: &Frame<'_>| match frame.location {
        Some(location) => code_site::is_in_dependency(location) || code_site::is_in_std(location),
        // Without debug information, only the name of its folder shows which crate has panicked.
        None => code_site::is_in_dependency(place) && folders.contains(&format!("/{}_", frame.owner)),
    };
    // A task that a library has spawned has no code of the user on its stack.
    let mut own = frames(backtrace)
        .take_while(|frame| !matches!(frame.owner, "stormglass_runner" | "stormglass_harness"));
    let frame = own.find(|frame| !is_of_library(frame))?;
    frame.location.and_then(code_site::name).or_else(|| Some(plain_name(frame.function)))
}

/// Removes what depends on the compiler: type arguments, the numbers of closures, and the brackets around a type.
fn plain_name(function: &str) -> String {
    let function = function.split("::{").next().unwrap_or(function).replace("::<", "<");
    let mut depth = 0_usize;
    let mut name = String::new();
    for character in function.trim_start_matches('<').chars() {
        match character {
            '<' => depth += 1,
            '>' => depth = depth.saturating_sub(1),
            _ if depth == 0 => name.push(character),
            _ => {}
        }
    }
    name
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

    #[test]
    fn a_panic_in_a_dependency_is_named_after_its_caller() {
        let place = "/c/registry/src/index/ring-buf-1.0.0/src/lib.rs:3:5";
        for function in ["<db::Log<u8>>::append::<u8>::{closure#0}", "db::Log<T>::append::{{closure}}"] {
            let frames = format!("0: ring_buf::push\n1: other::call\nat {place}\n2: {function}");
            assert_eq!(code_of_caller(&frames, place).unwrap(), "db::Log::append");
        }
    }
}
