//! Makes runtimes write each line of their standard output at once, for a program that asks for
//! [`flushing_lines`](crate::process::Program::flushing_lines). glibc needs only a status that looks like a terminal's.

/// `std::ios_base::sync_with_stdio`, with which `std::cout` gets a buffer that no line break flushes. If the function
/// does nothing, the stream continues to use the buffer of libc.
pub(crate) const UNSYNC_SYMBOL: &[u8] = b"_ZNSt8ios_base15sync_with_stdioEb";

/// Returns whether a program asks at its start whether its output is a terminal, only to choose the buffering. A later
/// question comes from the user's code, which may print colours.
pub(crate) fn asks_at_start(program: &[u8]) -> bool {
    let name = program.rsplit(|byte| *byte == b'/').next().unwrap_or_default();
    name.strip_prefix(b"ruby")
        .or_else(|| name.strip_prefix(b"perl"))
        .is_some_and(|version| version.iter().all(|it| matches!(it, b'0'..=b'9' | b'.')))
}
