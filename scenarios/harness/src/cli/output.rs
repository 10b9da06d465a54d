//! Parses file arguments and writes the output files of commands. `-` stands for stdout.
//!
//! The parsers *claim* each path, that is, register it as an input or an output. So a command that would replace an
//! input or a file of another kind is refused while its arguments are parsed.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::builder::{PathBufValueParser, TypedValueParser};

use crate::campaign::write_atomically;
use crate::support::ci_log::inert_in_ci;
use crate::support::claims::{FileRole, claim, is_claimed_output, refuse_link, resolve};
use crate::support::{CommandError, CommandResult, FileKind, printable, reserve_stdout};

/// Returns the parser of an argument that names an output file. After `-`, all other output goes to stderr.
pub fn output_file(kind: FileKind) -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(move |path| {
        if is_stdout(&path) && !reserve_stdout() {
            return Err(io::Error::other("only one file can be stdout"));
        }
        if descriptor(&path).is_none() {
            claim(&path, FileRole::Output(kind))?;
        }
        Ok(path)
    })
}

/// Returns the parser of an argument that names a folder for HTML reports.
pub(super) fn html_folder() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(|folder| {
        if folder.is_file() {
            return Err("it is a file, and this option needs a folder".to_owned());
        }
        claim_derived(&folder.join("index.html"), FileKind::Html).map(|()| folder)
    })
}

/// Returns the parser of an argument that names an input file.
pub fn input_file() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(|path| claim(&path, FileRole::Input).map(|()| path))
}

/// Parses an argument that is either a name or a path. If such a file exists, it is claimed as an input.
pub fn input_name(name: &str) -> io::Result<String> {
    claim(Path::new(name), FileRole::Input).map(|()| name.to_owned())
}

/// Returns the user's output path if there is one, or else claims and returns `default`.
pub fn output_or(given: Option<PathBuf>, default: PathBuf, kind: FileKind) -> CommandResult<PathBuf> {
    if let Some(path) = given {
        return Ok(path);
    }
    claim_derived(&default, kind).map_err(CommandError::Usage)?;
    Ok(default)
}

/// Registers an output whose name the user has not chosen, and which therefore must not be a symbolic link.
fn claim_derived(path: &Path, kind: FileKind) -> Result<(), String> {
    refuse_link(path).map_err(|error| printable(&error.to_string()))?;
    claim(path, FileRole::Output(kind)).map_err(|error| printable(&format!("{}: {error}", path.display())))
}

/// Returns whether the path stands for stdout.
pub fn is_stdout(path: &Path) -> bool {
    path == Path::new("-")
}

/// Returns the file descriptor that a path such as `-`, `/dev/stderr` or `/dev/fd/3` refers to.
pub(super) fn descriptor(path: &Path) -> Option<u32> {
    match path.to_str()? {
        "-" | "/dev/stdout" => Some(1),
        "/dev/stderr" => Some(2),
        name => name.strip_prefix("/dev/fd/").or(name.strip_prefix("/proc/self/fd/"))?.parse().ok(),
    }
}

/// Writes an output file, replacing a regular file atomically. Follows a symbolic link, or writes
/// to a pipe or device, only if the user gave that path.
pub fn write_output(path: &Path, bytes: &[u8]) -> io::Result<()> {
    // A packet capture has lengths that must stay right.
    let for_log =
        || if FileKind::of(bytes) == Some(FileKind::Pcap) { bytes.into() } else { inert_in_ci(bytes) };
    match descriptor(path) {
        Some(1) => io::stdout().write_all(&for_log()).and_then(|()| io::stdout().flush()),
        Some(2) => io::stderr().write_all(&for_log()),
        Some(_) => File::options().append(true).open(path)?.write_all(bytes),
        None if !is_claimed_output(path) => write_atomically(path, bytes),
        None if path.metadata().is_ok_and(|found| !found.is_file()) => fs::write(path, bytes),
        None => write_atomically(&resolve(path), bytes),
    }
}
