//! The token of a job, without which no process can join it, read its input or write its output.

use std::io::{self, Write};
use std::path::Path;
use std::process::Command;
use std::{env, fs};

use stormglass_harness::internal::os;
use stormglass_sim::rand::random_u64;

/// The variable that passes the token. Unlike a process's arguments, its environment is hidden from other users.
pub(crate) const VARIABLE: &str = "STORMGLASS_JOB_TOKEN";

/// Returns the token that this process was given.
pub(crate) fn given() -> Option<String> {
    env::var(VARIABLE).ok().filter(|token| !token.is_empty())
}

/// Returns a token that cannot be guessed.
pub(crate) fn draw() -> String {
    format!("{:016x}{:016x}", random_u64(), random_u64())
}

/// Returns the token that is stored in the directory of an unfinished job, so that the workers of an interrupted run still
/// know it. The first run stores a new one.
pub(crate) fn stored(unfinished: &Path) -> io::Result<String> {
    let path = unfinished.join("token");
    match fs::read_to_string(&path) {
        Ok(token) if !token.is_empty() => return Ok(token),
        Ok(_) => fs::remove_file(&path)?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }
    let token = draw();
    os::create_new(&path, 0o600)?.write_all(token.as_bytes())?;
    Ok(token)
}

/// Replaces this process by the same command with its `--token` in the environment, so that `ps` no longer shows it.
pub(crate) fn hide(token: &str) -> io::Error {
    let mut command = match env::current_exe() {
        Ok(program) => Command::new(program),
        Err(error) => return error,
    };
    let mut arguments = env::args_os().skip(1);
    while let Some(argument) = arguments.next() {
        if argument == "--token" {
            arguments.next();
        } else if !argument.as_encoded_bytes().starts_with(b"--token=") {
            command.arg(argument);
        }
    }
    os::exec(command.env(VARIABLE, token))
}
