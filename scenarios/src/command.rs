//! The command `stormglass`, and what it says about the systems that its build leaves out.

use std::process::ExitCode;

use stormglass_harness::internal::{CommandError, CommandResult, exit_code, print_line};

use crate::registry::is_left_out;

const HAS_SYSTEMS: bool = cfg!(feature = "stormglass-kit");

const INSTALL: &str = "cargo install --path scenarios";

/// Runs the command `stormglass` over [`stories`](crate::stories). It is the body of its `main`.
pub fn command() -> ExitCode {
    let words = std::env::args_os().skip(1).take(2);
    let words: Vec<String> = words.map(|word| word.to_string_lossy().into_owned()).collect();
    exit_code(match missing_command(&words) {
        Some(text) => Err(CommandError::Usage(text)),
        None => execute(&words).map_err(with_advice),
    })
}

fn execute(words: &[String]) -> CommandResult {
    if words == ["--version"] {
        print_line(concat!("stormglass ", env!("CARGO_PKG_VERSION")))?;
        return Ok(0);
    }
    if let Some(matches) = words.first().and_then(|name| stormglass_frontends::parse_frequent(name)) {
        #[cfg(feature = "stormglass-kit")]
        if words[0] != "check" {
            let stories = stormglass_kit::stories(&crate::registry::systems());
            return stormglass_frontends::execute(&matches, stories);
        }
        return stormglass_frontends::execute(&matches, Vec::new());
    }
    let line = stormglass_frontends::command_line();
    #[cfg(feature = "stormglass-kit")]
    return stormglass_kit::cli::command(&crate::registry::systems(), line, stormglass_frontends::execute);
    #[cfg(not(feature = "stormglass-kit"))]
    stormglass_harness::internal::parse(line)
        .map_or_else(Ok, |matches| stormglass_frontends::execute(&matches, Vec::new()))
}

/// Says how to get the command that begins with these words, if this build leaves it out.
fn missing_command(words: &[String]) -> Option<String> {
    let command = words.first()?.as_str();
    let system = match command {
        "serve" | "client" | "cluster" => words.get(1).map(String::as_str),
        "demo" if !HAS_SYSTEMS => {
            return Some(format!(
                "`demo` needs built-in systems: run `cargo demo` in a clone.\n{}",
                how_to_get_all()
            ));
        }
        "mapreduce" => Some(command),
        "systems" => None,
        _ => return None,
    };
    match system {
        Some(system) if is_left_out(system) => Some(how_to_get(system)),
        _ => (!HAS_SYSTEMS).then(|| format!("`{command}` needs the built-in systems. {}", how_to_get_all())),
    }
}

/// Adds to the error about an unknown story where to find it.
fn with_advice(error: CommandError) -> CommandError {
    let CommandError::NoStory { name, .. } = &error else { return error };
    let own = "A story of your own is a file that ends in .toml, or runs in the program that passes it to `stormglass::cli`";
    match name {
        Some(name) => match name.split('/').next().filter(|system| is_left_out(system)) {
            Some(system) => CommandError::Usage(how_to_get(system)),
            None if HAS_SYSTEMS => error,
            None => CommandError::Usage(format!("`{}` is no built-in story. {own}.", name.escape_debug())),
        },
        None => CommandError::Usage(format!("this build has no stories. {own}.\n{}", how_to_get_all())),
    }
}

fn how_to_get_all() -> String {
    format!("To install the built-in systems, run in a clone of Stormglass:\n  {INSTALL}")
}

fn how_to_get(system: &str) -> String {
    let feature = if system == "counter" { "kv" } else { system };
    format!(
        "this build leaves out the built-in system `{system}`. To install it, run in a clone of Stormglass:\n  \
         {INSTALL} --no-default-features --features {feature} -F containers,mapreduce,raft,shardkv --profile command --locked\n\
         or, for all systems:\n  {INSTALL}"
    )
}
