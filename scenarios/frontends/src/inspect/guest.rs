//! The user's command or shell on a node, with the streams of this process.

use std::io::{self, IsTerminal, Write};
use std::path::Path;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures::future::{Either, select};
use stormglass_harness::internal::{printable, span};
use stormglass_sim::process::{Exit, Guest, Stream};
use stormglass_sim::sync::Notify;
use stormglass_sim::time::timeout;
use stormglass_sim::{NodeId, World, guard};

/// What the shell writes to its standard error after each line.
const DONE: &str = "\u{1e}done\u{1e}";

/// The exit code of `timeout`.
const TIMED_OUT: u8 = 124;

/// Runs a command, and returns its exit code.
pub(super) async fn run(
    world: World,
    node: NodeId,
    words: &[String],
    deadline: Duration,
) -> Result<u8, String> {
    let name = Path::new(words.first().map_or("sh", String::as_str));
    let is_shell = words.is_empty()
        || words.len() == 1
            && ["sh", "bash"].iter().any(|shell| name.ends_with(shell))
            && guard::suspend(|| io::stdin().is_terminal());
    let done = Rc::new(Notify::new());
    let heard = done.clone();
    let program = world.program_for(node, name).args(words.iter().skip(1)).piped_stdin();
    let program = program.on_output(move |stream, bytes| {
        let before = bytes.strip_suffix(DONE.as_bytes()).filter(|_| is_shell).inspect(|_| heard.notify_one());
        // Its reader may be gone, as `head` is.
        _ = guard::suspend(|| match stream {
            Stream::Stdout => print(io::stdout(), before.unwrap_or(bytes)),
            Stream::Stderr => print(io::stderr(), before.unwrap_or(bytes)),
        });
    });
    program.find()?;
    let job = world.run_guest(node, program);
    let is_in_time = match is_shell {
        true => feed_lines(world, node, &job, &done, deadline).await,
        false => guard::suspend(|| crate::exec::input::read(None).map(Option::unwrap_or_default))
            .map(|input| job.write_stdin(input))
            .map(|()| true),
    };
    job.close_stdin();
    let exit = match is_in_time.map_err(|error| format!("the standard input: {error}"))? {
        true => timeout(deadline, job.wait()).await.ok(),
        false => None,
    };
    match exit {
        Some(Exit::Code(code)) => Ok(code as u8),
        Some(Exit::Signal(signal)) => Ok(128 + signal as u8),
        Some(_) => Err(format!("the node went down at {}, before the command ended", span(world.now()))),
        None => {
            super::note(&format!(
                "the command has not ended in {}; --deadline gives more time",
                span(deadline)
            ));
            Ok(TIMED_OUT)
        }
    }
}

/// Gives a shell one line at a time. The world stands still while the next is read. Returns whether each has ended in time.
async fn feed_lines(
    world: World,
    node: NodeId,
    shell: &Guest,
    done: &Notify,
    deadline: Duration,
) -> io::Result<bool> {
    loop {
        let prompt = format!("{} {} $ ", world.name(node), span(world.now()));
        let line = guard::suspend(|| {
            if io::stdin().is_terminal() {
                print(io::stderr(), prompt.as_bytes())?;
            }
            io::stdin().lines().next().transpose()
        });
        let Some(line) = line? else { return Ok(true) };
        let quoted = line.replace('\'', r"'\''");
        // `command` keeps the shell alive after a syntax error, and the function keeps `$?`.
        let report = format!("_done() {{ printf '{DONE}' >&2; return $1; }}");
        shell.write_stdin(format!(
            "command eval '{quoted}' </dev/null; _status=$?; {report}; _done $_status\n"
        ));
        match timeout(deadline, select(pin!(shell.wait()), pin!(done.notified()))).await {
            Ok(Either::Right(_)) => {}
            other => return Ok(other.is_ok()),
        }
    }
}

/// Writes bytes as they are; to a terminal without the characters that would control it.
fn print(mut stream: impl Write + IsTerminal, bytes: &[u8]) -> io::Result<()> {
    if stream.is_terminal() {
        let columns = Vec::from_iter(String::from_utf8_lossy(bytes).split('\t').map(printable));
        stream.write_all(columns.join("\t").as_bytes())?;
    } else {
        stream.write_all(bytes)?;
    }
    stream.flush()
}
