//! Runs campaigns, one process each.

use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::channel;

use super::journal::{Bug, Journal, Measured, Task};
use super::run_campaign;

/// Measures all tasks, `jobs` at a time, and returns the errors of those that failed.
pub(super) fn all(
    program: &Path,
    tasks: &[Task],
    jobs: u64,
    journal: &mut Journal,
) -> Result<Vec<String>, String> {
    let next = &AtomicUsize::new(0);
    std::thread::scope(|scope| {
        let (sender, results) = channel();
        for _ in 0..jobs {
            let sender = sender.clone();
            scope.spawn(move || {
                while let Some(task) = tasks.get(next.fetch_add(1, Ordering::Relaxed)) {
                    if sender.send((task, campaign(program, task))).is_err() {
                        return;
                    }
                }
            });
        }
        drop(sender);
        let mut errors = Vec::new();
        for (index, (task, result)) in results.iter().enumerate() {
            let Task { bug: Bug { name, story }, schedule, campaign, .. } = task;
            let title = format!("{story}:{name}  {schedule} #{campaign}");
            let report = match &result {
                Ok(Measured { seeds: Some(seeds), cpu, .. }) => format!("{seeds} seeds, {cpu:.2} s"),
                Ok(Measured { cpu, .. }) => format!("missed, {cpu:.2} s"),
                Err(error) => error.clone(),
            };
            match result {
                Err(error) => errors.push(format!("{title}: {error}")),
                // Results that cannot be saved are not worth measuring.
                Ok(measured) => {
                    journal.add(task, measured).inspect_err(|_| next.store(tasks.len(), Ordering::Relaxed))?
                }
            }
            println!("{}/{}  {title}: {report}", index + 1, tasks.len());
        }
        Ok(errors)
    })
}

fn campaign(program: &Path, task: &Task) -> Result<Measured, String> {
    let Task { bug: Bug { name, story }, schedule, campaign, budget } = task;
    let cpu = format!("{budget}s");
    let arguments =
        [story, "--bug", name, "--schedule", schedule, "--cpu", &cpu, "--seeds=1000000", "--jobs=1"];
    // Select the result by exact name: `bugs` treats `story` as a prefix, which may match other
    // stories too.
    let result = run_campaign(program, *campaign, &arguments)?
        .into_iter()
        .find(|result| result["story"] == **story)
        .ok_or_else(|| format!("`bugs` has no result for {story} and {name}"))?;
    Ok(Measured {
        bug: name.clone(),
        story: story.clone(),
        schedule: schedule.clone(),
        campaign: *campaign,
        seeds: result["seeds"].as_u64(),
        cpu: result["cpu"].as_f64().unwrap_or_default(),
    })
}
