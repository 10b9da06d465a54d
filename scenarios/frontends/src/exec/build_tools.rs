//! Supports build tools, such as `go test` and `cargo test`, as the command of `stormglass exec`.
//!
//! The tool runs once on the host, with a runner script (the hook) that records how each test
//! program would be called instead of running it. The test programs are then simulated once per
//! seed.

use std::ffi::OsStr;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{self, Stdio};
use std::{env, fs};

use serde::{Deserialize, Serialize};
use stormglass_checker::Sort;
use stormglass_harness::internal::{command_line, hash_text, os, print_note, shell_word, write_atomically};

use super::story::{Command, Variable};

/// The script that `go test` and `cargo test` run in place of each test program. It saves the working directory, arguments and
/// environment. It also copies Go's program, which `go test` deletes afterwards.
const RECORDER: &str = r#"set -e
call=$(mktemp -d "$(dirname "$0")/calls/XXXXXX")
printf '%s\0' "$(pwd -P)" "$@" >"$call/words"
env -0 >"$call/environment"
case $1 in */go-build*) cp "$1" "$call/program" ;; esac
"#;
/// Prefixes of the `NAME=VALUE` environment entries that the shell, rustup and cargo add for their
/// own use. These entries are not passed on to the simulated test.
const OF_TOOLS: [&str; 13] = [
    "_=",
    "PWD=",
    "OLDPWD=",
    "SHLVL=",
    "PATH=",
    "RUSTUP_",
    "RUST_RECURSION_COUNT=",
    "CARGO=",
    "CARGO_HOME=",
    "CARGO_MAKEFLAGS=",
    "CARGO_TARGET_X86_64_",
    "SSL_CERT_DIR=",
    "SSL_CERT_FILE=",
];
/// The options of cargo and go that may precede the subcommand and take a value.
const TAKE_A_VALUE: [&str; 4] = ["--color", "--config", "-C", "-Z"];
/// The prefixes of the environment variables that cargo sets for every test.
const OF_CARGO: [&str; 5] =
    ["CARGO_PKG_", "CARGO_MANIFEST_", "CARGO_BIN_EXE_", "OUT_DIR=", "LD_LIBRARY_PATH="];
/// The prefixes of the cargo options that select targets.
const TARGETS: [&str; 6] = ["--lib", "--bin", "--test", "--example", "--bench", "--all-targets"];

/// How a test program was built.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Builder {
    Cargo,
    Go,
    /// The test program was built by `go test -exec`, which then started Stormglass.
    GoHook,
}

impl Builder {
    /// Returns a note that a replay ignores source changes, with instructions for rebuilding.
    pub(super) fn advice(self) -> String {
        let how = match self {
            Builder::Cargo => "`cargo test --no-run`",
            Builder::Go => "the same `stormglass exec -- go test` command",
            Builder::GoHook => "the same `go test -exec` command",
        };
        format!(
            "this runs the test program as it was last built; after changing its sources, build it again with {how}"
        )
    }
}

/// Returns the index of the cargo or go subcommand: the first argument that is not an option, an
/// option's value or a `+toolchain`.
fn find_subcommand(arguments: &[String]) -> Option<usize> {
    let is_value = |index: usize| index > 0 && TAKE_A_VALUE.contains(&arguments[index - 1].as_str());
    (0..arguments.len()).find(|index| !arguments[*index].starts_with(['+', '-']) && !is_value(*index))
}

/// Returns whether `name` is one of the environment variables that cargo sets for every test.
fn is_of_cargo(name: &str) -> bool {
    OF_CARGO.iter().any(|start| format!("{name}=").starts_with(start))
}

/// Returns whether cargo added the environment entry `NAME=VALUE` for the test. It may be one of
/// cargo's standard variables, or come from the `[env]` configuration table or a build script.
fn is_set_for_test(assignment: &str) -> bool {
    let Some((name, value)) = assignment.split_once('=') else { return false };
    let is_inherited = env::var_os(name).is_some_and(|own| own.to_string_lossy() == value);
    is_of_cargo(name) || !is_inherited && !OF_TOOLS.iter().any(|start| assignment.starts_with(start))
}

/// Returns the programs that a typed command stands for.
pub(super) fn expand(mut typed: Command) -> io::Result<Vec<Command>> {
    let subcommand = find_subcommand(&typed.arguments);
    let after = subcommand.map_or(0, |index| index + 1);
    match (
        typed.program.file_name().and_then(OsStr::to_str),
        subcommand.map(|index| &*typed.arguments[index]),
    ) {
        (Some("go"), Some("test")) => return go_test(&typed, after),
        (Some("cargo"), Some("test" | "t")) => return cargo_test(&typed, after),
        (Some("cargo"), Some("nextest")) => {
            return Err(io::Error::other("write `cargo test` for `cargo nextest run`"));
        }
        (Some("make"), _) => print_note("each seed builds what is out of date: build the tests first"),
        (Some("mvn" | "mvnw"), _) => {
            print_note("each seed compiles what is out of date: run `mvn test-compile` first");
            if let Some(home) = env::home_dir().filter(|home| home.join(".m2").is_dir()) {
                typed.readable.push(home.join(".m2"));
                let value = format!("-Duser.home={}", home.display());
                typed.environment.insert(0, Variable { name: "MAVEN_OPTS".into(), value, is_given: false });
            }
        }
        // This command is the hook of `go test -exec`.
        _ if is_of_go(&typed.program) => {
            typed.program = preserve(&typed.program, &typed)?;
            typed.builder = Some(Builder::GoHook);
        }
        _ => {}
    }
    Ok(vec![typed])
}

fn is_of_go(program: &Path) -> bool {
    program.to_string_lossy().contains("/go-build")
}

/// Returns the file in which `go test` expects the coverage of a test program.
pub(super) fn profile_of(command: &Command) -> Option<PathBuf> {
    let path = command.arguments.iter().find_map(|word| word.strip_prefix("-test.coverprofile="));
    path.map(PathBuf::from).filter(|path| is_of_go(path))
}

fn go_test(typed: &Command, after: usize) -> io::Result<Vec<Command>> {
    let has = |flag: &str| {
        typed.arguments.iter().any(|it| it.starts_with('-') && it.trim_start_matches('-').starts_with(flag))
    };
    if has("exec") {
        return Err(io::Error::other("leave out -exec: this command needs that hook"));
    }
    if has("cover") || has("json") {
        let rest = Vec::from_iter(typed.arguments[after..].iter().map(|word| shell_word(word))).join(" ");
        let hook = shell_word(&command_line("exec --seed 1 --"));
        return Err(io::Error::other(format!(
            "go must see the run to report on it: go test -exec {hook} {rest}"
        )));
    }
    record(typed, "go.mod", |tool, hook| {
        // Without these flags the programs have no symbols and no source lines.
        let flags = [&format!("-exec=sh '{}'", hook.display()), "-ldflags=-s=false -w=false"];
        tool.args(&typed.arguments[..after]).args(flags).args(&typed.arguments[after..]);
    })
}

fn cargo_test(typed: &Command, after: usize) -> io::Result<Vec<Command>> {
    let has = |flag: &str| typed.arguments.iter().take_while(|it| *it != "--").any(|it| it.starts_with(flag));
    if has("--doc") {
        return Err(io::Error::other("doctests cannot run under seeds: move the code into a test"));
    }
    let targets =
        (!TARGETS.into_iter().any(has)).then_some("--tests").inspect(|_| print_note("doctests are left out"));
    record(typed, "Cargo.toml", |tool, hook| {
        let architecture = std::env::consts::ARCH.to_uppercase();
        for libc in ["GNU", "MUSL"] {
            tool.env(
                format!("CARGO_TARGET_{architecture}_UNKNOWN_LINUX_{libc}_RUNNER"),
                format!("sh {}", hook.display()),
            );
        }
        tool.args(&typed.arguments[..after]).args(targets).args(&typed.arguments[after..]);
    })
}

/// Runs a tool with the recorder as its hook. The tests may read the outermost folder around them that has a `manifest`.
fn record(
    typed: &Command,
    manifest: &str,
    prepare: impl Fn(&mut process::Command, &Path),
) -> io::Result<Vec<Command>> {
    let folder = tempfile::tempdir()?;
    let (hook, calls) = (folder.path().join("hook"), folder.path().join("calls"));
    fs::write(&hook, RECORDER)?;
    fs::create_dir(&calls)?;
    let mut tool = process::Command::new(&typed.program);
    // Refer to the hook through `/proc`, because go and cargo split the hook's command at spaces
    // and the folder's path may contain spaces.
    let opened = fs::File::open(folder.path())?;
    prepare(&mut tool, &os::shared_path(&opened)?.join("hook"));
    // Hide the build tool's stdout unless it fails. It would claim that the tests have passed,
    // although none has run yet.
    let built = tool.stdin(Stdio::null()).stderr(Stdio::inherit()).output()?;
    if !built.status.success() {
        io::stderr().write_all(&stormglass_harness::internal::ci_log::inert_in_ci(&built.stdout))?;
        return Err(io::Error::other(format!("the tests were not built ({})", built.status)));
    }
    let calls = fs::read_dir(calls)?.map(|call| recorded(typed, manifest, &call?.path()));
    let mut commands = calls.collect::<io::Result<Vec<_>>>()?;
    commands.order_by_key(|it| [it.folder.clone(), it.program.clone()]);
    if commands.is_empty() { Err(io::Error::other("the command has no test programs")) } else { Ok(commands) }
}

fn recorded(typed: &Command, manifest: &str, call: &Path) -> io::Result<Command> {
    let read = |name| {
        let bytes = fs::read(call.join(name))?;
        io::Result::Ok(Vec::from_iter(
            String::from_utf8_lossy(&bytes).split_terminator('\0').map(str::to_owned),
        ))
    };
    let words = read("words")?;
    let [folder, program, arguments @ ..] = &words[..] else {
        return Err(io::ErrorKind::UnexpectedEof.into());
    };
    let folder = Path::new(folder);
    let mut command = Command {
        program: folder.join(program),
        arguments: arguments.into(),
        folder: folder.into(),
        ..typed.clone()
    };
    command
        .readable
        .extend(folder.ancestors().filter(|it| it.join(manifest).is_file()).last().map(Path::to_owned));
    if is_of_go(&command.program) {
        command.builder = Some(Builder::Go);
        command.program = preserve(&call.join("program"), &command)?;
    } else {
        command.builder = Some(Builder::Cargo);
        let mut variables = read("environment")?;
        command.readable.extend(built_folders(&variables));
        variables.retain(|variable| is_set_for_test(variable));
        variables.sort();
        let of_cargo = variables.iter().flat_map(|it| super::variable(it));
        command
            .environment
            .splice(..0, of_cargo.map(|it| Variable { is_given: !is_of_cargo(&it.name), ..it }));
    }
    Ok(command)
}

/// Returns the folders with the binaries, libraries and generated files that a test may use, by the `NAME=VALUE` entries
/// of the environment that cargo has given it.
fn built_folders(variables: &[String]) -> Vec<PathBuf> {
    let inherited = Vec::from_iter(env::split_paths(&env::var_os("LD_LIBRARY_PATH").unwrap_or_default()));
    let is_of_toolchain =
        |folder: &Path| folder.join("rustlib").exists() || folder.iter().any(|part| part == "rustlib");
    let mut folders = Vec::new();
    for (name, value) in variables.iter().filter_map(|entry| entry.split_once('=')) {
        let is_inherited = env::var_os(name).is_some_and(|own| own == value);
        match name {
            _ if is_inherited => {}
            // This path includes the folder of the binaries. Before Rust 1.94, only the compiler gets `CARGO_BIN_EXE_*`.
            "LD_LIBRARY_PATH" => folders
                .extend(env::split_paths(value).filter(|it| !inherited.contains(it) && !is_of_toolchain(it))),
            "OUT_DIR" => folders.push(value.into()),
            _ if name.starts_with("CARGO_BIN_EXE_") => {
                folders.extend(Path::new(value).parent().map(Path::to_owned))
            }
            _ => {}
        }
    }
    folders.retain(|folder| folder.is_absolute() && folder.is_dir());
    folders.order_by_key(PathBuf::clone);
    folders.dedup_by(|inner, outer| inner.starts_with(outer));
    folders
}

/// Copies a temporary program into the user's cache. Its path is part of each run, and findings need it later.
fn preserve(program: &Path, command: &Command) -> io::Result<PathBuf> {
    let package = hash_text(command.folder.as_os_str().as_encoded_bytes());
    let path = stormglass_harness::internal::cache::folder("tests")?
        .join(package)
        .join(command.program.file_name().unwrap_or_default());
    let content = fs::read(program)?;
    if fs::read(&path).ok().as_ref() != Some(&content) {
        write_atomically(&path, &content)?;
    }
    os::set_mode(&path, 0o755).map(|()| path)
}
