//! The modules `protocol`, `spec` and `message` of a system do no I/O and do not wait.

use super::Violation;
use super::source::{code, heads, line_of, words};
use super::tree::{File, Tree};

const PURE: [&str; 3] = ["protocol", "spec", "message"];

/// Modules of `sim` that do I/O or wait.
const IO: [&str; 4] = ["net", "fs", "time", "task"];

/// Modules of the standard library that do.
const STD_IO: [&str; 4] = ["net", "fs", "process", "thread"];

pub(super) fn protocols_do_no_io(tree: &Tree) -> Vec<Violation> {
    // Tests may read their scripts.
    let is_test = |file: &&File| file.path.contains("/tests/");
    tree.rust().filter(|file| file.is_part_of_system(&PURE) && !is_test(file)).flat_map(violations).collect()
}

fn violations(file: &File) -> Vec<Violation> {
    let code = code(&file.text);
    let asyncs = words(&code, "async").map(|at| {
        file.violation(
            line_of(&code, at),
            "is async",
            "move the waiting to the server; the protocol takes values and returns Effects",
        )
    });
    let mut acts = Vec::new();
    for (path, io) in [("sim::", IO), ("stormglass_sim::", IO), ("std::", STD_IO)] {
        for at in starts(&code, path) {
            for name in heads(&code, at + path.len()).into_iter().filter(|name| io.contains(name)) {
                let found = format!("uses {}{name}", path.trim_start_matches("stormglass_"));
                let remedy = "move it to the server; the protocol gets time and messages as values and returns Effects";
                acts.push(file.violation(line_of(&code, at), found, remedy));
            }
        }
    }
    asyncs.chain(acts).collect()
}

/// Returns the places of a path that are not the end of another: `sim::` is also the end of `stormglass_sim::`.
fn starts<'a>(code: &'a str, path: &'a str) -> impl Iterator<Item = usize> {
    let name = &path[..path.len() - 2];
    words(code, name).filter(move |&at| code[at..].starts_with(path))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tidy::caught;

    #[test]
    fn io_in_a_protocol_is_found() {
        let pure = "//! sim::net\nuse std::time::Duration;\nuse sim::{rand, always};\nfn asynchronous() {}";
        let files = [
            ("systems/kv/src/protocol.rs", pure),
            ("systems/kv/src/server.rs", "use sim::net;\nasync fn serve() {}"),
            ("systems/kv/src/message.rs", "\nuse stormglass_sim::net::rpc::Request;"),
            ("systems/kv/src/protocol/log.rs", "use std::{fs, fmt};"),
            ("systems/kv/src/spec/mod.rs", "use sim::{\n    rand,\n    fs::{self, File},\n    task,\n};"),
            (
                "systems/raft/src/protocol/election.rs",
                "fn now() {\n    sim::time::Instant::now();\n}\nasync fn x() {}",
            ),
        ];
        let expected = [
            "systems/kv/src/message.rs:2",
            "systems/kv/src/protocol/log.rs:1",
            "systems/kv/src/spec/mod.rs:1",
            "systems/kv/src/spec/mod.rs:1",
            "systems/raft/src/protocol/election.rs:4",
            "systems/raft/src/protocol/election.rs:2",
        ];
        assert_eq!(caught(protocols_do_no_io, &files), expected);
    }
}
