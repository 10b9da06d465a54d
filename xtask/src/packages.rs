//! `cargo xtask packages`: what users install and depend on, outside of this repository.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use clap::ValueEnum;

use crate::bench::target_directory;
use crate::ci::now;
use crate::root;
use crate::workspace::{Package, Workspace};

/// Package the crates for the registry, install the command from git, and use the crates in new projects
#[derive(clap::Args)]
pub(crate) struct Packages {
    /// Only this part
    part: Option<Part>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Part {
    /// `cargo package` of the crates for the registry, and a new project that has only their contents
    Package,
    /// `cargo install --git`, without the built-in systems
    Git,
    /// `cargo add --git` in a new project, whose test must compile without a warning and pass
    Project,
}

/// The crates that go to the registry. The command needs dozens more, so it ships as an archive and a wheel.
const PUBLISHED: [&str; 5] =
    ["stormglass-checker", "stormglass-harness", "stormglass-macros", "stormglass-runner", "stormglass-sim"];

/// The test of the new project. `sometimes!` must not put warnings into it.
const TEST: &str = r#"#![deny(warnings)]
#![forbid(unsafe_code)]

#[stormglass::story(seeds = 2)]
async fn a_story_runs(_: stormglass::Stage) {}

#[test]
fn time_is_virtual() {
    stormglass::check(stormglass::Seeds::range(0..5), |world| async move {
        stormglass_sim::time::sleep(std::time::Duration::from_secs(3600)).await;
        stormglass_sim::sometimes!(world.now().as_secs() == 3600, "an hour passed");
    });
    assert!(stormglass_sim::property::stated().iter().any(|stated| stated.name == "an hour passed"));
}
"#;

const RUN_TEST: [&str; 4] = ["test", "--quiet", "--test", "first"];

impl Packages {
    pub(crate) fn run(&self) -> Result<(), String> {
        // Outside of the repository: its settings for cargo do not hold there.
        let folder = std::env::temp_dir().join(format!("stormglass-packages-{}", std::process::id()));
        for part in Part::value_variants().iter().filter(|part| self.part.is_none_or(|only| only == **part)) {
            let start = now();
            match part {
                Part::Package => use_the_packages(&folder)?,
                Part::Git => install_from_git(&folder)?,
                Part::Project => use_in_a_project(&folder)?,
            }
            println!("\n{part:?} took {:.0} s", start.elapsed().as_secs_f64());
        }
        _ = fs::remove_dir_all(&folder);
        Ok(())
    }
}

/// Returns the address of this clone, whose last commit git gives out.
fn address() -> String {
    format!("file://{}", root().display())
}

/// Checks that exactly the crates of [`PUBLISHED`] can be published, and packages them. They are on no registry yet, so
/// they find each other through patches.
pub(crate) fn package(workspace: &Workspace) -> Result<(), String> {
    let names = BTreeSet::from_iter(published(workspace).map(|package| package.name.as_str()));
    if names != PUBLISHED.into() {
        return Err(format!("the crates with `publish = true` are {names:?}, and must be {PUBLISHED:?}"));
    }
    for package in published(workspace) {
        if let Some(field) = package.missing_metadata() {
            return Err(format!("{}: its manifest has no `{field}`", package.name));
        }
    }
    let mut command = Command::new(env!("CARGO"));
    command.args(["package", "--no-verify", "--allow-dirty", "--quiet"]);
    command.args(PUBLISHED.map(|name| format!("--package={name}")));
    command.args(patches(workspace, |package| root().join(package.folder())));
    let status = command.env("CARGO_TARGET_DIR", target()).current_dir(root()).status();
    if status.is_ok_and(|status| status.success()) { Ok(()) } else { Err("`cargo package` fails".to_owned()) }
}

fn published(workspace: &Workspace) -> impl Iterator<Item = &Package> {
    workspace.packages.iter().filter(|package| package.is_published())
}

/// Returns the arguments with which cargo finds each published crate in a folder.
fn patches(workspace: &Workspace, folder: impl Fn(&Package) -> PathBuf) -> Vec<String> {
    published(workspace)
        .map(|package| format!("--config=patch.crates-io.{}.path={:?}", package.name, folder(package)))
        .collect()
}

/// Packages the crates, and runs a test in a project that gets them from the contents of the packages alone.
fn use_the_packages(folder: &Path) -> Result<(), String> {
    const VERSION: &str = env!("CARGO_PKG_VERSION");
    let packages = empty(folder.join("packages"))?;
    let workspace = Workspace::read()?;
    package(&workspace)?;
    let unpacked = |name: &str| packages.join(format!("{name}-{VERSION}"));
    for name in PUBLISHED {
        let archive = target().join("package").join(format!("{name}-{VERSION}.crate"));
        run(Command::new("tar").arg("xzf").arg(&archive).arg("-C").arg(&packages))?;
        for licence in ["LICENSE-MIT", "LICENSE-APACHE"] {
            if !unpacked(name).join(licence).is_file() {
                return Err(format!("{name}: the package has no {licence}"));
            }
        }
    }
    let project = new_project(folder)?;
    let manifest = format!(
        "package = {{ name = 'project', edition = '2024' }}\n[dev-dependencies]\nstormglass-sim = '{VERSION}'\n\
         stormglass = {{ package = 'stormglass-harness', version = '{VERSION}' }}\n"
    );
    fs::write(project.join("Cargo.toml"), manifest).map_err(|error| error.to_string())?;
    let patches = patches(&workspace, |package| unpacked(&package.name));
    cargo(&project, &Vec::from_iter(RUN_TEST.into_iter().chain(patches.iter().map(String::as_str))))
}

/// Installs the command without systems from git, and checks a history with it.
fn install_from_git(folder: &Path) -> Result<(), String> {
    let options = ["--git", &address(), "stormglass", "--no-default-features", "--features=containers"]
        .map(str::to_owned);
    let history = root().join("docs/examples/stale_read.jsonl");
    let status = install(folder, &options)?.arg("check").arg(history).args(["--model", "kv"]).status();
    match status.map(|status| status.code()) {
        Ok(Some(1)) => Ok(()),
        other => Err(format!("the installed command does not find the stale read: {other:?}")),
    }
}

/// Installs the command into an empty folder, and returns it.
fn install(folder: &Path, options: &[String]) -> Result<Command, String> {
    let installed = empty(folder.join("installed"))?;
    let target = installed.display().to_string();
    let mut arguments = vec!["install", "--debug", "--locked", "--no-track", "--root", &target];
    arguments.extend(options.iter().map(String::as_str));
    cargo(&installed, &arguments)?;
    let mut command = Command::new(installed.join("bin/stormglass"));
    command.current_dir(installed);
    Ok(command)
}

/// Adds the crates to a new project as the README says, and runs a test there.
fn use_in_a_project(folder: &Path) -> Result<(), String> {
    let (project, git) = (new_project(folder)?, address());
    cargo(&project, &["add", "--quiet", "stormglass-sim", "--git", &git])?;
    cargo(
        &project,
        &["add", "--quiet", "--dev", "stormglass-harness", "--rename=stormglass", "--git", &git],
    )?;
    cargo(&project, &RUN_TEST)
}

/// Creates a project that has [`TEST`], but no dependencies yet.
fn new_project(folder: &Path) -> Result<PathBuf, String> {
    let project = empty(folder.join("project"))?;
    cargo(&project, &["init", "--quiet", "--lib", "--vcs", "none", "--name", "project"])?;
    fs::create_dir_all(project.join("tests")).map_err(|error| error.to_string())?;
    fs::write(project.join("tests/first.rs"), TEST).map_err(|error| error.to_string())?;
    Ok(project)
}

fn empty(folder: PathBuf) -> Result<PathBuf, String> {
    _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(&folder).map_err(|error| format!("{}: {error}", folder.display()))?;
    Ok(folder)
}

/// Returns the target folder of all builds here, so that dependencies are compiled once.
fn target() -> PathBuf {
    target_directory().join("packages")
}

/// Runs cargo in a folder.
fn cargo(place: &Path, arguments: &[&str]) -> Result<(), String> {
    run(Command::new(env!("CARGO")).args(arguments).env("CARGO_TARGET_DIR", target()).current_dir(place))
}

fn run(command: &mut Command) -> Result<(), String> {
    let line = format!("{command:?}");
    println!("\n$ {line}");
    match command.status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("{status}: {line}")),
        Err(error) => Err(format!("{error}: {line}")),
    }
}
