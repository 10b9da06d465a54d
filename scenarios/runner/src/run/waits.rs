//! Explains a run that hangs, by adding to its failure what each task and thread waits for.

use std::panic::Location;
use std::path::Path;

use serde_json::json;
use stormglass_sim::activity::WaitKind;
use stormglass_sim::{Finding, FindingKind, Outcome, Sim, Waiting};

/// The maximum number of waits that a witness lists, and that a trace lists.
const IN_WITNESS: usize = 14;
const IN_TRACE: usize = 200;

/// If the run ended in a deadlock or at a limit, adds a line for each wait to that failure and to the trace. If only
/// the story has reported the hang (`is_stalled`), only the trace gets them. With `places`, [`Sim::waits`] adds the
/// function and line of each thread.
pub(crate) fn add<T>(sim: &Sim, outcome: &mut Outcome<T>, is_stalled: bool, places: bool) {
    let is_hang = |finding: &&mut Finding| matches!(finding.kind, FindingKind::Deadlock | FindingKind::Limit);
    let finding = outcome.findings.iter_mut().find(is_hang);
    if finding.is_none() && !(is_stalled && outcome.trace.is_some()) {
        return;
    }
    let waits: Vec<_> = sim.waits(places).into_iter().filter_map(without_harness).collect();
    if let Some(finding) = finding {
        // Keep the first clause of the simulator's message, and replace the rest by the waits.
        finding.message = witness(finding.message.split("; ").next().unwrap_or_default(), &waits);
    }
    let Some(trace) = &mut outcome.trace else { return };
    for Waiting { node, text, is_obstacle, .. } in waits.iter().take(IN_TRACE) {
        let what = if *is_obstacle { "obstacle" } else { "task" };
        let line = json!({ "at": outcome.now.as_nanos() as u64, "node": node, "event": "wait", "cause": 0, "what": what, "message": text });
        trace.extend(format!("{line}\n").bytes());
    }
}

/// Omits a task of the harness, unless it runs the user's code. In that case only the place of its spawn is omitted.
fn without_harness(mut wait: Waiting) -> Option<Waiting> {
    // This file is two levels below the folder of the harness's sources.
    let sources = Path::new(file!()).ancestors().nth(2).unwrap_or(Path::new(file!()));
    let of_harness = |site: &&Location<'_>| Path::new(site.file()).starts_with(sources);
    let spawn_site = wait.site.filter(of_harness);
    if wait.is_idle && spawn_site.is_some_and(|site| site.file() != crate::cluster::FILE_OF_SERVERS) {
        return None;
    }
    for site in spawn_site.into_iter().chain(wait.awaited_site.filter(of_harness)) {
        wait.omit_site(site);
    }
    Some(wait)
}

/// Lists the waits below a heading. If there are too many, those for locks and messages are shown first.
pub(super) fn witness(head: &str, waits: &[Waiting]) -> String {
    let mut shown: Vec<&Waiting> = waits.iter().collect();
    if waits.len() > IN_WITNESS {
        shown.sort_by_key(|wait| {
            (!wait.is_obstacle, wait.kind != WaitKind::Lock, wait.kind != WaitKind::Message)
        });
    }
    let mut lines = vec![head.to_owned()];
    lines.extend(shown.iter().take(IN_WITNESS).map(|wait| wait.text.clone()));
    if waits.len() > IN_WITNESS {
        lines.push(format!("and {} more", waits.len() - IN_WITNESS));
    }
    lines.join("\n")
}
