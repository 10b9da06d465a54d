//! `stormglass init`: generates a story file for an application, and a starter script with a
//! workload and a final check.

mod compose;
mod dependency;
mod program;

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use stormglass_harness::internal::{
    CommandError, CommandResult, command_line, print_line, printable, shell_word,
};
use stormglass_sim::process::Program;

use self::dependency::Dependency;
use crate::base::toml_list;

const STORY: &str = "story.toml";

/// The names of a Compose file, in the order in which Compose prefers them.
const COMPOSE_FILES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"];

/// The port that the starter script uses if the application's port is unknown.
const DEFAULT_PORT: u16 = 8000;

#[derive(clap::Args)]
pub(crate) struct Init {
    /// A Compose file, or a folder with a Compose file, Cargo.toml, go.mod or package.json
    #[arg(default_value = ".")]
    path: PathBuf,
    /// The port on which the application serves requests [default: from the Compose file or the command]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    port: Option<u16>,
    /// The language of the starter workload [default: javascript for a Node.js application, otherwise python]
    #[arg(long)]
    language: Option<Language>,
    /// Add a node for each of these servers, which must be installed on the host
    #[arg(long, value_name = "SERVER", value_delimiter = ',')]
    with: Vec<Dependency>,
    /// The command that starts the server. If given, no Compose file or package manifest is read
    #[arg(last = true)]
    command: Vec<String>,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum Language {
    Python,
    Javascript,
}

/// The generated starter script, which contains the workload and the final check (the audit).
struct Starter {
    file: &'static str,
    interpreter: &'static str,
    text: &'static str,
}

impl Language {
    fn starter(self) -> Starter {
        match self {
            Language::Python => {
                Starter { file: "workload.py", interpreter: "python3", text: include_str!("workload.py") }
            }
            Language::Javascript => {
                Starter { file: "workload.mjs", interpreter: "node", text: include_str!("workload.mjs") }
            }
        }
    }
}

/// The facts about the user's application from which `init` generates the story file.
struct Application {
    /// The TOML text that defines the nodes. It goes at the top of the story file.
    nodes: String,
    /// The names of all nodes.
    names: Vec<String>,
    /// The names of the nodes that run the user's code.
    own: Vec<String>,
    /// The name of the node to which the generated workload script sends its requests.
    host: String,
    port: Option<u16>,
    mocks: Vec<String>,
    /// The shell command that builds the application.
    build: Option<String>,
}

impl Init {
    pub(crate) fn execute(self) -> CommandResult {
        let message = self.create_files().map_err(|why| CommandError::usage(printable(&why)))?;
        print_line(&printable(&message))?;
        Ok(0)
    }

    /// Writes the story file and the workload script. Returns a message that tells the user what to
    /// do next.
    fn create_files(&self) -> Result<String, String> {
        let advice = "`init` writes a story for a program that exists: name its folder or its Compose file, or run \
            `init -- COMMAND` in its folder";
        let found = fs::metadata(&self.path)
            .map_err(|error| format!("{}: {error}\n{advice}", self.path.display()))?;
        let folder = if found.is_dir() { self.path.clone() } else { self.path.with_file_name(".") };
        let is_manifest =
            ["Cargo.toml", "go.mod", "package.json"].iter().any(|name| self.path.ends_with(name));
        let compose = match found.is_dir() {
            true => COMPOSE_FILES.iter().map(|name| folder.join(name)).find(|path| path.is_file()),
            false => (!is_manifest).then(|| self.path.clone()),
        };
        // `docker compose up` merges such a file, so the story would silently test another system.
        let mut overrides = COMPOSE_FILES.iter().map(|name| folder.join(name.replace(".y", ".override.y")));
        if let (Some(file), Some(other), true) =
            (&compose, overrides.find(|it| it.is_file()), found.is_dir() && self.command.is_empty())
        {
            let (file, other) = (file.display(), other.display());
            return Err(format!(
                "{other} changes {file}, and a story reads only one file; merge them with `docker compose config > merged.yaml` \
                 and name that, or name {file} to leave the changes out"
            ));
        }
        let mut application = match compose {
            _ if !self.command.is_empty() => program::of_command(&folder, &self.command, self.port)?,
            Some(file) => compose::describe(&file, self.port)?,
            None => program::of_package(&folder, self.port)?,
        };
        for dependency in &self.with {
            dependency.add_to(&mut application, &folder)?;
        }
        let uses_node =
            folder.join("package.json").exists() || self.command.first().is_some_and(|it| it == "node");
        let has_node = || Program::new("node").find().is_ok();
        let usual = if uses_node && has_node() { Language::Javascript } else { Language::Python };
        let starter = self.language.unwrap_or(usual).starter();
        let url = format!("http://{}:{}", application.host, application.port.unwrap_or(DEFAULT_PORT));

        let [story, script] = [STORY, starter.file].map(|name| {
            PathBuf::from_iter(folder.join(name).components().filter(|part| part.as_os_str() != "."))
        });
        create(&story, &application.story(&starter))?;
        create(&script, &starter.text.replace("http://app:8000", &url))
            .inspect_err(|_| _ = fs::remove_file(&story))?;

        let mut steps =
            Vec::from_iter(application.build.map(|command| format!("Build the application: {command}")));
        steps.extend(self.with.iter().map(|it| format!("Point the application at {}", it.url())));
        if application.port.is_none() {
            steps.push(format!("Set the application's port in both files. The starter assumes {url}."));
        }
        steps.push(format!(
            "Fill in submit() and audit() in {}. Until then, no run passes.",
            script.display()
        ));
        let fuzz = format!("fuzz {} --seeds 30 --fail-fast", shell_word(&story.to_string_lossy()));
        steps.push(format!("Search for bugs: {}", command_line(&fuzz)));
        let steps = Vec::from_iter(steps.iter().zip(1..).map(|(step, number)| format!("  {number}. {step}")));
        Ok(format!("Created {} and {}. Next:\n{}", story.display(), script.display(), steps.join("\n")))
    }
}

impl Application {
    fn story(&self, starter: &Starter) -> String {
        let name = |role: &str| {
            let is_taken = self.names.iter().any(|name| name.eq_ignore_ascii_case(role));
            if is_taken { format!("story-{role}") } else { role.to_owned() }
        };
        let client = |role: &str| {
            let name = name(role);
            let run = toml_list([&without_wrapper(starter.interpreter), starter.file, role]);
            format!("[[client]]\nname = \"{name}\"\nrun = {run}")
        };
        format!(
            r#"application = {}  # Your own servers. Most seeds strike only what they depend on.
deadline = "5m"  # The audit waits four minutes of virtual time for missing work.

{}
# The workload sends requests during the faults, and retries each until it is acknowledged.
{}
workload = true  # It is stopped when the faults end.

# The audit runs after the recovery, and fails if work has stopped, or is late, lost or repeated.
{}
phase = "final"
stdin-from = "{}"  # It reads the ids that the workload has printed.

[faults]
storm = "20s"  # Virtual time with faults. Some seeds have one longer outage instead.
recovery = "5s"  # The time before the audit. Raise it if work may be late after a fault.
exempt = {}  # List the mocks of external services, which must not lose their state.
"#,
            toml_list(&self.own),
            self.nodes,
            client("workload"),
            client("audit"),
            name("workload"),
            toml_list(&self.mocks)
        )
    }
}

/// Returns the command with which to run `interpreter`. If `PATH` leads to a wrapper script such as
/// a pyenv shim, which is slow to simulate, prefers the binary in `/usr/bin`.
fn without_wrapper(interpreter: &str) -> String {
    let mut start = [0; 2];
    if let Ok(path) = Program::new(interpreter).find() {
        _ = File::open(path).and_then(|mut file| file.read_exact(&mut start));
    }
    let system = format!("/usr/bin/{interpreter}");
    if start == *b"#!" && Path::new(&system).is_file() { system } else { interpreter.to_owned() }
}

/// Writes `text` to a new file. Fails if `path` already exists.
fn create(path: &Path, text: &str) -> Result<(), String> {
    let write = |mut file: File| file.write_all(text.as_bytes()).inspect_err(|_| _ = fs::remove_file(path));
    File::create_new(path).and_then(write).map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => {
            format!("{} already exists, so nothing was written. Rename it to start again", path.display())
        }
        _ => format!("{}: {error}", path.display()),
    })
}
