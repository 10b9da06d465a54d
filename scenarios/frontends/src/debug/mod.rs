//! Lets gdb, lldb or an editor follow one process of a run, for `stormglass debug`.
//!
//! ```text
//! debugger ◄─ connection ─► target ─► timeline ◄─ channels ─► navigator, inside a repetition of the run
//! ```
//! A first run without the debugger makes a `survey` of the processes. Going backwards starts a new repetition.

mod connection;
mod navigator;
mod registers;
mod survey;
mod symbols;
mod target;
mod timeline;

use std::ffi::OsString;
use std::net::{SocketAddr, TcpListener};
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use stormglass_harness::internal::{
    CommandError, DebugRequest, RunResult, interrupt, print_note, printable, shell_word,
    warn_of_missing_lines,
};

use self::symbols::Symbols;
use self::target::Session;
use self::timeline::Timeline;

/// Writes are refused in any case, but with these settings gdb says why they fail.
const GDB_SETTINGS: [&str; 6] = [
    "set may-write-memory off",
    "set may-write-registers off",
    "set may-call-functions off",
    "set breakpoint pending on",
    "set print thread-events off",
    "set remotetimeout 600",
];

/// Serves one debugger, and then completes the run.
pub(crate) fn serve(mut request: DebugRequest<'_>) -> Result<RunResult, CommandError> {
    let choice = survey::choose(&mut request)?;
    let folder = tempfile::tempdir()?;
    let symbols = Symbols::provide(&choice, request.libraries, folder.path())?;
    let timeline = Timeline::start(request.run, &choice, request.at)?;
    let mut session = Session::new(timeline, symbols.program.clone());
    print_note(session.whereabouts());
    warn_of_missing_lines(
        &symbols.program,
        "Build it with `-g`, or with Cargo's `debug = true`, and do not strip it.",
    );
    if !choice.others.is_empty() {
        print_note(printable(&format!("`--process` chooses another process: {}", choice.others.join(", "))));
    }
    match request.listen {
        Some(address) => listen(address, &symbols, &mut session)?,
        None => run_gdb(request.gdb_arguments, &symbols, &folder.path().join("socket"), &mut session)?,
    }
    let outcome = session.timeline.finish()?;
    if outcome.digest != choice.digest {
        print_note(
            "warning: the run under the debugger differed from the one without it; `determinism` checks the story",
        );
    }
    Ok(outcome)
}

fn listen(address: SocketAddr, symbols: &Symbols, session: &mut Session) -> Result<(), CommandError> {
    let listener = TcpListener::bind(address)
        .map_err(|error| CommandError::usage(format!("--listen {address}: {error}")))?;
    let address = listener.local_addr()?;
    let words = |words: Vec<String>| String::from_iter(words.iter().map(|word| shell_word(word) + " "));
    print_note(printable(&format!(
        "waiting for a debugger on {address}\n  gdb {}-ex 'target remote {address}'\n  lldb {}-o 'gdb-remote {address}'",
        words(symbols.gdb_arguments()),
        words(symbols.lldb_arguments()),
    )));
    let (stream, _) = listener.accept()?;
    drop(listener);
    stream.set_nodelay(true)?;
    connection::serve(stream.into(), session)
}

fn run_gdb(
    arguments: &[OsString],
    symbols: &Symbols,
    socket: &Path,
    session: &mut Session,
) -> Result<(), CommandError> {
    let listener = UnixListener::bind(socket)?;
    let mut gdb = Command::new("gdb");
    gdb.arg("-q").args(GDB_SETTINGS.iter().flat_map(|line| ["-iex", line])).args(symbols.gdb_arguments());
    gdb.arg("-ex").arg(format!("target remote {}", socket.display())).args(arguments);
    let mut gdb = gdb.spawn().map_err(|error| CommandError::no_gdb(&error))?;
    // The terminal sends Ctrl-C to this process too, but it is meant for gdb.
    let _ignored = interrupt::ignore_ctrl_c();
    while !connection::is_readable(&listener, Duration::from_millis(50)) {
        if let Some(status) = gdb.try_wait()? {
            return Err(CommandError::usage(format!("gdb has ended before it connected ({status})")));
        }
    }
    let served = connection::serve(listener.accept()?.0.into(), session);
    gdb.wait()?;
    served
}
