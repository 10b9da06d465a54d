//! Recognises the lines of a native stack trace, which programs print after an error and which say nothing about it.

use super::text::{is_listed, is_number, words};

/// The vocabulary of the lines that begin or end a stack trace, such as "Obtained stack frames".
const HEADING_WORDS: &str = "and back backtrace begin c call calls current end first follows frames full last most \
    native obtained of recent stack stacktrace start thread trace";

/// Returns whether a line is a frame, as glibc, gdb, the sanitizers, glog, Boost, Node or PyTorch print it.
pub(super) fn is_frame(line: &str) -> bool {
    let text = line.trim();
    let mut parts = text.trim_start_matches("frame ").trim_start_matches("[bt] ").split(' ');
    let first = parts.next().unwrap_or_default();
    if first.strip_suffix('#').is_some_and(is_number) {
        return true;
    }
    if !text.contains("0x") {
        return false;
    }
    let has_address = parts.find(|part| !part.is_empty()).is_some_and(|part| part.starts_with("0x"));
    let has_offset = text.contains("+0x") || text.contains("+ 0x");
    let is_numbered = is_number(first.trim_matches(['#', ':', '(', ')', '[', ']']));
    let ends_with_address = text.strip_suffix(']').and_then(|it| it.rsplit_once("[0x")).is_some_and(
        // A sentence may end with an address too.
        |(before, _)| has_offset || before.trim_end().ends_with(')') || !before.trim_end().contains(' '),
    );
    ends_with_address
        || is_numbered && (has_address || has_offset || first.starts_with('#'))
        || first == "@" && has_address
        || has_offset && !text.contains(' ')
}

/// Returns whether a line is a frame, or a heading such as `Stack trace:`.
pub(super) fn is_part_of_stack(line: &str) -> bool {
    let is_heading = || words(line).all(|word| is_listed(word, HEADING_WORDS));
    is_frame(line) || ["trace", "Trace", "TRACE", "stack"].iter().any(|it| line.contains(it)) && is_heading()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_differ_from_errors_with_addresses() {
        for line in [
            "/lib/libdb.so(+0xc400) [0x7ffff4b092a1]",
            "db *:6379(serve+0x1a)[0x55d0c8]",
            "./db[0x4011d6]",
            "#3  0x00007f3a in put () at db.c:7",
            "    @     0x7f3a12 db::Put()",
            " 2# db::put() at db.cpp:7",
            " 1: 0xb09980 node::Abort() [node]",
            "frame #0: c10::Error::Error() + 0x57 (0x7f3a in libc10.so)",
            "------ STACK TRACE ------",
            "Obtained 9 stack frames.",
        ] {
            assert!(is_part_of_stack(line), "{line}");
        }
        for line in
            ["bad page at 0x7f3a", "bad checksum [0x1f]", "12:00:01 lost 0x1f", "stack overflow", "7 lost"]
        {
            assert!(!is_part_of_stack(line), "{line}");
        }
    }
}
