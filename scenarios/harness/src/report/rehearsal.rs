//! Prints the steps of a rehearsal, the run without faults, with the system's answers.

use owo_colors::OwoColorize;

use crate::outcome::{RehearsalStep, RunResult, excerpt};
use crate::support::{WIDTH, printable};

/// The column at which the request of a step begins.
const MARGIN: usize = 9;

/// Returns a line or two for each step, and the executed files.
pub(crate) fn transcript(run: &RunResult) -> String {
    let mut text = run.examination.rehearsal.transcript.iter().map(step).collect::<String>();
    text.extend(
        run.examination.rehearsal.executed.iter().map(|path| format!("  executed {}\n", printable(path))),
    );
    text
}

fn step(RehearsalStep { request, answer, ok }: &RehearsalStep) -> String {
    let [request, answer] = [request, answer].map(|text| printable(&excerpt(text)));
    let status = if *ok { "ok    ".green().to_string() } else { "error ".yellow().to_string() };
    match MARGIN + format!("{request} → {answer}").chars().count() {
        _ if answer.is_empty() => format!("  {status} {request}\n"),
        ..=WIDTH => format!("  {status} {request} → {answer}\n"),
        _ => format!("  {status} {request}\n{:MARGIN$}  → {answer}\n", ""),
    }
}
