//! Output of the commands. Results go to stdout and everything else to stderr, in colour only on a terminal.

use std::fmt::Display;
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};

use serde::Serialize;

use super::ci_log::inert;
use super::secrets::mask;

/// Set when a result file is written to stdout, so that nothing else may be printed there.
static STDOUT_IS_RESERVED: AtomicBool = AtomicBool::new(false);

/// Sends everything that is printed from here on to stderr. Returns false if stdout was already reserved.
pub fn reserve_stdout() -> bool {
    !STDOUT_IS_RESERVED.swap(true, Ordering::Relaxed)
}

/// Prints one or more lines of a result.
pub fn print_line(text: &str) -> io::Result<()> {
    print_ci_commands(&inert(text))
}

/// Prints data that the user has stored. It may be piped, so it is escaped only in CI.
pub fn print_data(text: &str) -> io::Result<()> {
    print_ci_commands(&String::from_utf8_lossy(&super::ci_log::inert_in_ci(text.as_bytes())))
}

/// Prints lines that the CI service is meant to obey.
pub fn print_ci_commands(text: &str) -> io::Result<()> {
    let text = text.trim_end_matches('\n');
    if STDOUT_IS_RESERVED.load(Ordering::Relaxed) {
        return writeln!(anstream::stderr().lock(), "{text}");
    }
    let mut out = anstream::stdout().lock();
    writeln!(out, "{text}")?;
    out.flush()
}

/// Prints a result as one JSON document. What is printed later goes to stderr, so that stdout remains JSON.
pub fn print_json(value: &impl Serialize) -> io::Result<()> {
    print_json_text(&serde_json::to_string(value)?)
}

/// Like [`print_json`], for a result that is already compact JSON.
pub fn print_json_text(compact: &str) -> io::Result<()> {
    print_line(&super::json::indented(compact))?;
    reserve_stdout();
    Ok(())
}

/// Prints a message to stderr. A stderr that is closed or full is no error: the message is not a result.
pub fn print_note(text: impl Display) {
    _ = writeln!(anstream::stderr().lock(), "{}", inert(&mask(&format!("stormglass: {text}"))));
}

/// Prints a message without colours to stderr, and wraps its lines.
pub fn print_wrapped_note(text: impl Display) {
    let text = super::wrap::wrapped(&printable(&mask(&format!("stormglass: {text}"))), 0);
    _ = writeln!(anstream::stderr().lock(), "{}", inert(&text));
}

/// Escapes the invisible characters of a text from a file, except line ends, so that it cannot control the terminal.
pub fn printable(text: &str) -> String {
    stormglass_sim::text::printable(text).replace('\t', "\\t")
}

/// Truncates a long text.
pub fn cut(text: &str, most: usize) -> String {
    match text.char_indices().nth(most) {
        Some((at, _)) => format!("{}…", &text[..at]),
        None => text.to_owned(),
    }
}
