//! A program that answers each line with one.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use stormglass_checker::format::edn::{Dialect, Reader, Value};
use stormglass_harness::internal::span;

/// The most bytes of an answer.
const LONGEST: u64 = 64 << 20;

/// A running program. It and all that it started are killed when this is dropped. Errors continue "the model
/// program …".
pub(super) struct Process {
    child: Child,
    questions: Sender<String>,
    answers: Receiver<io::Result<String>>,
    timeout: Duration,
}

impl Process {
    pub(super) fn start(command: &str, timeout: Duration) -> Result<Self, String> {
        let failed = |error: io::Error| format!("could not be started: {error}");
        let mut shell = Command::new("sh");
        shell.args(["-c", command]).stdin(Stdio::piped()).stdout(Stdio::piped()).process_group(0);
        // Python would keep its answers in a buffer.
        let mut child = shell.env("PYTHONUNBUFFERED", "1").spawn().map_err(failed)?;
        let pipes = child.stdin.take().zip(child.stdout.take());
        let ((questions, asked), (answered, answers)) = (channel::<String>(), channel());
        let process = Self { child, questions, answers, timeout };
        let (mut input, output) = pipes.ok_or("has no pipes")?;
        // Writing can block as well as reading, so both are in the thread that the timeout waits for.
        let mut output = BufReader::new(output);
        let converse = move || {
            for question in asked {
                let mut answer = String::new();
                let read = input
                    .write_all(question.as_bytes())
                    .and_then(|()| (&mut output).take(LONGEST).read_line(&mut answer));
                _ = answered.send(read.map(|_| answer));
            }
        };
        std::thread::Builder::new().spawn(converse).map_err(failed)?;
        Ok(process)
    }

    /// Returns the answer to a question: an object with no other fields than `known`.
    pub(super) fn ask(&mut self, question: &str, known: &[&str]) -> Result<Value, String> {
        _ = self.questions.send(format!("{question}\n"));
        let line = match self.answers.recv_timeout(self.timeout) {
            Ok(Ok(line)) if !line.is_empty() => line,
            Ok(Err(error)) if error.kind() != io::ErrorKind::BrokenPipe => {
                return Err(format!("could not be asked {question:.400}: {error}"));
            }
            Err(RecvTimeoutError::Timeout) => {
                return Err(format!(
                    "did not answer {question:.400} within {}; does it flush its output after each line? \
                     --model-timeout allows more",
                    span(self.timeout)
                ));
            }
            _ => return Err(format!("ended before it answered {question:.400}")),
        };
        let values: Result<Vec<_>, _> = Reader::new("", line.as_bytes(), Dialect::Json).collect();
        let is_known = |(name, _): &(Value, Value)| name.name().is_some_and(|name| known.contains(&name));
        match values.as_deref() {
            Ok([(_, answer @ Value::Map(fields))]) if fields.iter().all(is_known) => Ok(answer.clone()),
            _ => Err(format!(
                "answered {question:.400} with {:.200}; expected one JSON object, with no fields but {}",
                line.trim_end(),
                known.join(", ")
            )),
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The group exists until its leader is waited for, so the id cannot be another's.
        _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
        _ = self.child.wait();
    }
}
