//! `stormglass inspect`: repeats a run until a moment, then runs a command on a node or copies its files.

mod guest;

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Component, Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use clap::Args;
use stormglass_harness::internal::{
    Catalog, CommandError, CommandResult, Limits, RunArgs, duration, failure_details, print_note, printable,
    span,
};
use stormglass_sim::{NodeId, World, guard};

#[derive(Args)]
pub(crate) struct Inspect {
    #[command(flatten)]
    run: RunArgs,
    #[command(flatten)]
    look: Inspection,
    #[command(flatten)]
    limits: Limits,
}

#[derive(Args, Clone)]
struct Inspection {
    /// Virtual time at which the run stops, such as 12.5s [default: its end]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    at: Option<Duration>,
    /// The node or client, if there are several
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    /// Copy a file or folder from the node's disk; may be repeated
    #[arg(long, value_name = "PATH", conflicts_with = "command")]
    copy: Vec<PathBuf>,
    /// Folder for the copies. No file is replaced [default: the name of the node]
    #[arg(long, value_name = "DIR", requires = "copy")]
    to: Option<PathBuf>,
    /// Virtual time in which a command must end
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "60s", conflicts_with = "copy")]
    deadline: Duration,
    /// The program to run on the node, with its arguments [default: sh]
    #[arg(index = 3, last = true, value_name = "COMMAND")]
    command: Vec<String>,
}

impl Inspect {
    pub(crate) fn execute(self, stories: &Catalog) -> CommandResult {
        let Inspect { run, look, limits } = self;
        let (result, time) = (Arc::new(OnceLock::new()), look.at.unwrap_or(Duration::MAX));
        let slot = result.clone();
        let visitor = async move |world| _ = slot.set(look.perform(world).await);
        let outcome = run.subject(stories)?.visit(stories, limits, time, visitor)?;
        match result.get() {
            Some(result) => result.clone().map_err(|why| CommandError::Usage(printable(&why))),
            None => {
                Err(CommandError::Internal(format!("the world has ended first{}", failure_details(&outcome))))
            }
        }
    }
}

fn note(text: &str) {
    guard::suspend(|| print_note(printable(text)));
}

impl Inspection {
    /// Returns the exit code.
    async fn perform(self, world: World) -> Result<u8, String> {
        let (now, names) = (span(world.now()), world.executable_names());
        if self.at.is_some_and(|at| world.now() < at) {
            return Err(format!("--at: the run ends earlier, at {now}; without --at it stops there"));
        }
        let name = self.node.as_ref().or(names.first().filter(|_| names.len() == 1));
        let node = name.filter(|name| names.contains(name)).and_then(|name| world.id(name));
        let (name, node) = name.zip(node).ok_or_else(|| match names.is_empty() {
            true => format!("at {now} no node runs an executable"),
            false => format!("--node: at {now} there are {}", names.join(", ")),
        })?;
        if !self.copy.is_empty() {
            let folder = self.to.unwrap_or_else(|| name.replace(['/', '.'], "_").into());
            let count = copy(world, node, &self.copy, &folder)?;
            note(&format!("{name} at {now}: files copied to {}: {count}", folder.display()));
            return Ok(0);
        }
        let state = match (world.is_up(node), world.is_paused(node)) {
            (false, _) => " is down; only the command runs on it",
            (true, true) => " is paused; it continues for the command",
            (true, false) => "",
        };
        note(&format!("{name} at {now}{state}"));
        guest::run(world, node, &self.command, self.deadline).await
    }
}

/// Copies the regular files at or below some paths. Returns their number.
fn copy(world: World, node: NodeId, paths: &[PathBuf], folder: &Path) -> Result<usize, String> {
    let (cwd, mut files) = (world.working_directory(node), std::collections::BTreeMap::new());
    for path in paths {
        let found = world.written_files(node, &cwd.join(path));
        if found.is_empty() {
            return Err(format!(
                "--copy {}: the node has written no file there; `-- tar c PATH` also reads installed files, links and shared volumes",
                path.display()
            ));
        }
        for file in found {
            let rest = if path.is_absolute() { &file } else { file.strip_prefix(&cwd).unwrap_or(&file) };
            let names = rest.components().filter(|it| matches!(it, Component::Normal(_)));
            files.insert(folder.join(PathBuf::from_iter(names)), file);
        }
    }
    if let Some(target) = guard::suspend(|| files.keys().find(|target| target.exists())) {
        return Err(format!("{} exists; choose another folder with --to", target.display()));
    }
    for (target, file) in &files {
        let content = world.disk(node, |disk| disk.content(file));
        let write = || -> io::Result<()> {
            fs::create_dir_all(target.parent().unwrap_or(folder))?;
            File::create_new(target)?.write_all(&content?)
        };
        guard::suspend(write).map_err(|error| format!("{}: {error}", target.display()))?;
    }
    Ok(files.len())
}
