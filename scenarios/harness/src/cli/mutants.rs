//! `stormglass mutants`: mutation testing. A *mutant* is a small change of the code under test that a story should notice.
//!
//! The command rebuilds this program with all mutants, each of which a run can switch on, and executes that build with
//! the same arguments. There it tries the mutants with [`crate::campaign::mutants`], and prints the result.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use clap::Args;
use serde::Deserialize;
use serde_json::json;

use super::output::{output_file, write_output};
use super::progress::Progress;
use super::{args, select};
use crate::campaign::mutants::{
    CATALOGUE, Mutant, MutantList, MutantReport, SavedResults, SurveyRun, markdown, survey, text, trials,
};
use crate::campaign::{Recipe, Schedules, Shard, Workers, build};
use crate::run::Catalog;
use crate::story::StoryDefinition;
use crate::support::cargo_build::{CargoBuild, is_example, profile_folder};
use crate::support::os::{self, FileId};
use crate::support::test_program::TestProgram;
use crate::support::{CommandError, CommandResult, FileKind, from_bytes, print_line, print_note};

const BUILDER: &str = "stormglass-mutants";

#[derive(Args)]
pub(crate) struct MutantsCommand {
    /// Stories by name or prefix [default: all]
    #[arg(value_name = "STORY")]
    stories: Vec<String>,
    /// Package to mutate [default: the one with the stories]
    #[arg(long, short, value_name = "NAME", help_heading = "Mutants")]
    package: Vec<String>,
    /// Mutate only this file or folder, spelled as in the result, such as `src/store`
    #[arg(long, value_name = "PATH", help_heading = "Mutants")]
    path: Vec<PathBuf>,
    /// Mutate only lines that were changed since this commit
    #[arg(long, value_name = "GIT-REF", help_heading = "Mutants")]
    since: Option<String>,
    /// Number of seeds per story
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,
    /// Maximum number of runs per mutant; only runs that reach the mutated code are used
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..), hide_short_help = true)]
    runs: u64,
    /// First seed
    #[arg(long, value_name = "N", default_value = "0", value_parser = args::seed, hide_short_help = true)]
    from: u64,
    /// Order of events: random, fifo, pos or pctcp3. With portfolio, the seed chooses
    #[arg(long, value_name = "NAME", default_value = "portfolio", hide_short_help = true)]
    schedule: Schedules,
    /// Try only N of the mutants that the stories reach, spread evenly over the code
    #[arg(long, value_name = "N", help_heading = "Mutants")]
    sample: Option<usize>,
    /// Try only the mutant with this number
    #[arg(long, value_name = "NUMBER", conflicts_with = "sample")]
    #[arg(help_heading = "Mutants", hide_short_help = true)]
    only: Option<u32>,
    /// Split the mutants into N parts, and try only part I
    #[arg(long, value_name = "I/N", value_parser = crate::campaign::shard, help_heading = "Mutants", hide_short_help = true)]
    shard: Option<Shard>,
    /// Features with which the program is built
    #[arg(long, value_name = "FEATURES", help_heading = "Build", hide_short_help = true)]
    features: Vec<String>,
    /// Build the program without its default features
    #[arg(long, help_heading = "Build", hide_short_help = true)]
    no_default_features: bool,
    /// Folder for the results so far, so that an interrupted command resumes
    #[arg(long, value_name = "DIR", default_value = "findings")]
    #[arg(help_heading = "Output", hide_short_help = true)]
    findings: PathBuf,
    /// Print the result as JSON, or write it to FILE
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-",
        value_parser = output_file(FileKind::Mutants), help_heading = "Output")]
    json: Option<PathBuf>,
    /// Write the result to FILE as Markdown; - is stdout
    #[arg(long, value_name = "FILE", value_parser = output_file(FileKind::Markdown), help_heading = "Output", hide_short_help = true)]
    markdown: Option<PathBuf>,
    #[command(flatten)]
    workers: Workers,
}

/// The builder's answer: the program with mutants, and the file that lists them.
#[derive(Deserialize)]
struct MutantBuild {
    program: PathBuf,
    catalogue: PathBuf,
}

impl MutantsCommand {
    pub(crate) fn execute(self, stories: &Catalog) -> CommandResult {
        let chosen = select::stories(stories, &self.stories)?;
        // This environment variable is set only for the build with mutants, and names the file that lists them.
        match std::env::var_os(CATALOGUE) {
            Some(catalogue) => self.search(&chosen, MutantList::load(Path::new(&catalogue))?),
            None => self.build_and_execute(),
        }
    }

    /// First *surveys* which mutants each seed reaches, with none switched on. Then tries each mutant with those seeds.
    fn search(self, stories: &[&StoryDefinition], catalogue: MutantList) -> CommandResult {
        if catalogue.mutants.is_empty() {
            print_line("no mutants: these lines have nothing to change")?;
            return Ok(0);
        }
        let names: Vec<String> = stories.iter().map(|story| story.name().to_owned()).collect();
        let Self { seeds, from, schedule, runs, .. } = self;
        let seeds_of = |story| (0..seeds).map(move |n| schedule.recipe(story, from.wrapping_add(n), None));
        let recipes: Vec<Recipe> = stories.iter().copied().flat_map(seeds_of).collect();
        let progress = Progress::new(Some(recipes.len() as u64));
        print_note(format!("finding the code that the stories reach, in {} runs", recipes.len()));
        let surveyed = survey(&mut self.workers.pool(), recipes, &|| progress.step())?;
        drop(progress);

        let (mutants, untried) = self.chosen(catalogue.mutants, &surveyed)?;
        // An interrupted command resumes only with the same options.
        let selection = (self.only, self.sample, self.shard);
        let options = format!("{names:?} {from} {seeds} {runs} {schedule} {selection:?}");
        let mut saved = SavedResults::open(&self.findings, &options)?;
        if saved.count() > 0 {
            print_note(format!("continues after {} mutants", saved.count()));
        }
        let progress = Progress::new(Some(mutants.len() as u64));
        let mut pool = self.workers.pool();
        let step = |count| (0..count).for_each(|_| progress.step());
        let max_runs = usize::try_from(runs).unwrap_or(usize::MAX);
        let mutants = trials(&mut pool, mutants, &surveyed, max_runs, &mut saved, &step)?;
        drop(progress);

        let report = MutantReport {
            format: 1,
            stormglass: build().into(),
            stories: names,
            from,
            seeds,
            runs: max_runs,
            schedule,
            uncompilable: catalogue.uncompilable,
            unchanged: catalogue.unchanged,
            untried,
            mutants,
        };
        if let Some(path) = &self.json {
            write_output(path, crate::support::pretty(&report)?.as_bytes())?;
        }
        if let Some(path) = &self.markdown {
            write_output(path, markdown(&report).as_bytes())?;
        }
        print_line(&text(&report))?;
        saved.remove()?;
        Ok(u8::from(report.has_survivors()))
    }

    /// Applies `--only`, `--shard` and `--sample`. Returns the remaining mutants, including those that no run reaches,
    /// and the number that the sample left out.
    fn chosen(&self, mut mutants: Vec<Mutant>, runs: &[SurveyRun]) -> CommandResult<(Vec<Mutant>, usize)> {
        if let Some(number) = self.only {
            mutants.retain(|mutant| mutant.number == number);
            if mutants.is_empty() {
                return Err(CommandError::usage(format!("there is no mutant {number}")));
            }
        }
        if let Some(shard) = self.shard {
            mutants =
                (0..).zip(mutants).filter(|(index, _)| shard.has(*index)).map(|(_, mutant)| mutant).collect();
        }
        let reached: BTreeSet<u32> = runs.iter().flat_map(|run| run.reached.iter().copied()).collect();
        // A mutant is `accepted` if the user has declared that no test needs to notice it.
        let is_candidate = |mutant: &Mutant| mutant.accepted.is_none() && reached.contains(&mutant.number);
        let candidates: Vec<u32> =
            mutants.iter().filter(|mutant| is_candidate(mutant)).map(|mutant| mutant.number).collect();
        let all = candidates.len();
        let size = self.sample.unwrap_or(all).min(all);
        let sample: BTreeSet<u32> = (0..size).map(|n| candidates[n * all / size]).collect();
        mutants.retain(|mutant| !is_candidate(mutant) || sample.contains(&mutant.number));
        Ok((mutants, all - size))
    }

    /// Builds this program with mutants and executes it. Returns only on failure.
    fn build_and_execute(&self) -> CommandResult {
        let MutantBuild { program, catalogue } = self.build()?;
        let mut command = Command::new(&program);
        os::pass_program_name(&mut command);
        let error = os::exec(command.args(std::env::args_os().skip(1)).env(CATALOGUE, catalogue));
        Err(CommandError::of_file(&program, error))
    }

    /// Tells the builder which cargo target this program is, and lets it build that with mutants.
    fn build(&self) -> CommandResult<MutantBuild> {
        if cfg!(windows) {
            return Err(CommandError::usage(os::needs_unix("`mutants`").to_string()));
        }
        let this = std::env::current_exe()?;
        let of_build = CargoBuild::of_this_program().map(|build| build.folder);
        let mut kind = if is_example(&this) { "example" } else { "bin" };
        let mut name = this.file_stem().unwrap_or_default().to_string_lossy();
        let test = TestProgram::current().map(TestProgram::target);
        if let Some(target) = &test {
            kind = target.kind;
            name = target.name.into();
        }
        let mut arguments: Vec<String> =
            self.features.iter().map(|names| format!("--features={names}")).collect();
        arguments.extend(self.no_default_features.then(|| "--no-default-features".to_owned()));
        let profile = of_build.as_deref().or(profile_folder(&this).filter(|_| test.is_none()));
        arguments.extend(profile.and_then(profile_option));
        let folder = std::env::var_os("CARGO_MANIFEST_DIR")
            .map_or_else(std::env::current_dir, |folder| Ok(folder.into()))?;
        let request = json!({
            "folder": folder,
            "kind": kind,
            "name": name,
            "is_test": test.is_some(),
            "arguments": arguments,
            "packages": self.package,
            "paths": self.path,
            "since": self.since,
        });
        // Look for the builder next to this program, as in a clone of Stormglass, and otherwise in `PATH`.
        let folders = this.parent().into_iter().chain(profile);
        let near = folders.map(|folder| folder.join(BUILDER)).find(|file| file.is_file());
        let mut command = Command::new(near.unwrap_or_else(|| BUILDER.into()));
        command.arg("build").arg(request.to_string()).stdin(Stdio::null()).stderr(Stdio::inherit());
        let output = command.output().map_err(|error| {
            CommandError::usage(format!(
                "this command needs the program `{BUILDER}` ({error}); in a clone of Stormglass run `cargo install --path scenarios/mutants`"
            ))
        })?;
        if !output.status.success() {
            return Err(CommandError::usage("no program with mutants was built"));
        }
        let built = from_bytes(&output.stdout)?;
        restore(&this)?;
        Ok(built)
    }
}

/// Restores this program at its path, where cargo has put the mutated build.
fn restore(path: &Path) -> io::Result<()> {
    let running = Path::new("/proc/self/exe");
    let (Ok(own), Ok(found)) = (FileId::of_path(running), FileId::of_path(path)) else { return Ok(()) };
    if own == found {
        return Ok(());
    }
    let copy = path.with_extension("restored");
    std::fs::copy(running, &copy)?;
    std::fs::rename(copy, path)
}

/// Returns the option for the profile that has this folder, unless that is the default. An installed program is in `bin`.
fn profile_option(folder: &Path) -> Option<String> {
    let name = folder.file_name()?.to_str().filter(|name| !matches!(*name, "debug" | "bin"))?;
    Some(format!("--profile={name}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_is_built_as_it_was_before() {
        let option = |path: &str| profile_option(profile_folder(Path::new(path)).unwrap());
        assert_eq!(option("/a/target/debug/examples/stories"), None);
        assert_eq!(option("/a/target/release/stormglass").unwrap(), "--profile=release");
        assert_eq!(option("/u/.cargo/bin/stormglass"), None);
    }
}
