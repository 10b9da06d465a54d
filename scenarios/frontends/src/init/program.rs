//! Generates the node definition of a new story file for a server that is not in a container.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use stormglass_sim::process::Program;

use super::{Application, DEFAULT_PORT};
use crate::base::toml_list;

const NAME: &str = "app";
const GIVE_COMMAND: &str = "Name the server's command: stormglass init --port 8000 -- PROGRAM ARGUMENT...";

/// The extensions of the source files that are copied to the node of an interpreted server.
const SOURCES: [&str; 8] = ["js", "mjs", "cjs", "ts", "py", "rb", "php", "sh"];

/// Name prefixes of interpreters and launchers. They need the project's source files even if no
/// argument names a script, as in `npm start`.
const INTERPRETERS: [&str; 7] = ["node", "npm", "python", "gunicorn", "uvicorn", "flask", "ruby"];

/// The folders that a server does not need, although they may contain scripts.
const NOT_COPIED: [&str; 7] = ["findings", "target", "venv", "test", "tests", "docs", "coverage"];

/// How many levels of folders are searched for scripts.
const SEARCH_DEPTH: u32 = 4;

pub(super) fn of_command(folder: &Path, words: &[String], port: Option<u16>) -> Result<Application, String> {
    let words = match words {
        [line] if !folder.join(line).exists() => split(line),
        _ => words.to_vec(),
    };
    let absolute = std::path::absolute(folder).map_err(|error| error.to_string())?;
    Program::new(words.first().ok_or(GIVE_COMMAND)?).current_dir(absolute).find()?;
    Ok(application(folder, &words, port, None))
}

pub(super) fn of_package(folder: &Path, port: Option<u16>) -> Result<Application, String> {
    if folder.join("Cargo.toml").is_file() {
        Ok(application(folder, &[cargo_binary(folder)?], port, Some("cargo build")))
    } else if folder.join("go.mod").is_file() {
        Ok(application(folder, &["./story-server".to_owned()], port, Some("go build -o story-server .")))
    } else if folder.join("package.json").is_file() {
        of_command(folder, &[start_script(folder)?], port)
    } else {
        Err(format!("found no Compose file, Cargo.toml, go.mod or package.json. {GIVE_COMMAND}"))
    }
}

/// Splits a command line into arguments at whitespace. A line that uses shell syntax is wrapped in
/// `sh -c` instead.
fn split(line: &str) -> Vec<String> {
    let is_plain = line.chars().all(|c| c.is_alphanumeric() || " _-./:=,".contains(c));
    let sets_variable = line.split_whitespace().next().is_some_and(|first| first.contains('='));
    match is_plain && !sets_variable {
        true => line.split_whitespace().map(str::to_owned).collect(),
        false => ["sh", "-c", line].map(str::to_owned).into(),
    }
}

/// Returns the command line that starts a Node.js package.
fn start_script(folder: &Path) -> Result<String, String> {
    let text =
        fs::read_to_string(folder.join("package.json")).map_err(|error| format!("package.json: {error}"))?;
    let package: Value = serde_json::from_str(text.trim_start_matches('\u{feff}'))
        .map_err(|error| format!("package.json: {error}"))?;
    let mut scripts = ["server.js"].into_iter().chain(package["main"].as_str()).chain(["index.js"]);
    let line = match package["scripts"]["start"].as_str() {
        Some(line) => line.split_whitespace().any(|word| word == "node").then(|| line.to_owned()),
        None => scripts.find(|name| folder.join(name).is_file()).map(|name| format!("node {name}")),
    };
    line.ok_or_else(|| format!("package.json has no `start` script that runs node. {GIVE_COMMAND}"))
}

/// Returns the path at which `cargo build` puts the package's binary.
fn cargo_binary(folder: &Path) -> Result<String, String> {
    let arguments = ["metadata", "--no-deps", "--offline", "--format-version=1"];
    let output = Command::new("cargo").args(arguments).current_dir(folder).output();
    let output = output.map_err(|error| format!("cannot run cargo: {error}. {GIVE_COMMAND}"))?;
    let metadata: Value = serde_json::from_slice(&output.stdout)
        .map_err(|_| format!("cargo metadata: {}", String::from_utf8_lossy(&output.stderr).trim()))?;
    let folder = fs::canonicalize(folder).map_err(|error| error.to_string())?;
    let is_inside =
        |it: &&Value| it["manifest_path"].as_str().is_some_and(|it| Path::new(it).starts_with(&folder));
    let mut names = Vec::new();
    for package in metadata["packages"].as_array().into_iter().flatten().filter(is_inside) {
        let binaries =
            package["targets"].as_array().into_iter().flatten().filter(|it| it["kind"][0] == "bin");
        let is_default = |name: &&str| package["default_run"].as_str().is_none_or(|default| default == *name);
        names.extend(binaries.filter_map(|target| target["name"].as_str()).filter(is_default));
    }
    let target = Path::new(metadata["target_directory"].as_str().unwrap_or("target"));
    match names[..] {
        [name] => Ok(format!("{}/debug/{name}", target.strip_prefix(&folder).unwrap_or(target).display())),
        [] => Err("the package has no binary. A library is tested by a story in Rust: see \
                   docs/start/rust.md in the manual"
            .to_owned()),
        _ => Err(format!("the package has several binaries: {}. {GIVE_COMMAND}", names.join(", "))),
    }
}

fn application(folder: &Path, words: &[String], port: Option<u16>, build: Option<&str>) -> Application {
    let port = port.or_else(|| port_in(words));
    let mut lines = vec![
        "# Each [[node]] is a host with its own disk. Add one for each database, queue or worker.".to_owned(),
        "# Nodes reach each other by their names, so a server must listen on 0.0.0.0.".to_owned(),
        format!("[[node]]\nname = \"{NAME}\"\nrun = {}", toml_list(words)),
    ];
    let program = words[0].rsplit('/').next().unwrap_or_default();
    let is_interpreted = INTERPRETERS.iter().any(|name| program.starts_with(name))
        || words.iter().flat_map(|word| word.split(' ')).any(|word| is_source(Path::new(word)));
    let files = if is_interpreted { sources(folder, SEARCH_DEPTH) } else { Vec::new() };
    lines.push(format!("files = {}  # Files and folders to copy to its disk.", toml_list(files)));
    lines.push(format!(
        "env = {{ PORT = {} }}  # It gets no environment variables from your shell.",
        port.unwrap_or(DEFAULT_PORT)
    ));
    lines.push(ready_line(port));
    lines.push("restart = \"1s\"  # Restart it if it exits, as a supervisor would. A TypeError or the like still fails.\n".to_owned());
    Application {
        nodes: lines.join("\n"),
        names: vec![NAME.to_owned()],
        host: NAME.to_owned(),
        own: vec![NAME.to_owned()],
        port,
        mocks: Vec::new(),
        build: build.map(str::to_owned),
    }
}

pub(super) fn ready_line(port: Option<u16>) -> String {
    let comment = if port.is_some() { "" } else { "# " };
    format!(
        "{comment}ready = {}  # The clients wait for this port, or for a URL.",
        port.unwrap_or(DEFAULT_PORT)
    )
}

/// Finds the port in arguments such as `--port 8000` and `--bind=0.0.0.0:8000`.
fn port_in(words: &[String]) -> Option<u16> {
    let parts = Vec::from_iter(words.iter().flat_map(|word| word.split([' ', '='])));
    parts.windows(2).find_map(|pair| {
        let is_flag =
            ["port", "PORT", "p", "bind", "b", "listen", "addr"].contains(&pair[0].trim_start_matches('-'));
        pair[1].rsplit(':').next()?.parse().ok().filter(|port| is_flag && *port > 0)
    })
}

fn is_source(path: &Path) -> bool {
    path.ends_with("package.json")
        || path.extension().is_some_and(|own| SOURCES.iter().any(|known| own == *known))
}

/// Returns the names of the scripts in `folder` and of the subfolders that contain scripts.
fn sources(folder: &Path, depth: u32) -> Vec<String> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut names = Vec::from_iter(entries.filter_map(|entry| entry.file_name().into_string().ok()));
    names.retain(|name| !name.starts_with('.') && !NOT_COPIED.contains(&name.as_str()));
    names.retain(|name| {
        is_source(Path::new(name)) || depth > 0 && !sources(&folder.join(name), depth - 1).is_empty()
    });
    names.sort();
    names
}
