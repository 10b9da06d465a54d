//! The wrapper of rustc that inserts preemption points.
//!
//! LLVM's pass for ThreadSanitizer turns each atomic operation into a call. `runtime.rs.in` has the functions that are called, in
//! place of those of the sanitizer.

use std::env;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use clap::Args;
use stormglass_harness::internal::{CommandError, CommandResult, os, seed_of};

use super::{FOLDER, WRAPPER, values_of};

const RUNTIME: &str = include_str!("runtime.rs.in");

const POINTS: [&str; 4] = [
    "-Cpasses=tsan",
    "-Cllvm-args=-tsan-instrument-memory-accesses=0",
    "-Cllvm-args=-tsan-instrument-memintrinsics=0",
    "-Cllvm-args=-tsan-instrument-func-entry-exit=0",
];

/// The crates without points. The simulator switches threads. The slow paths of parking_lot search a hash table of addresses,
/// so their number of points would differ between a run and its replay; its fast paths are inlined into other crates.
const EXEMPT: [&str; 3] = ["stormglass_sim", "parking_lot", "parking_lot_core"];

/// Below this level they would share the code of generic functions with crates that have points, in both directions.
const UNSHARED: [&str; 1] = ["-Copt-level=2"];

/// For the source lines of switches, in a profile without debug information.
const LINES: [&str; 2] = ["-Cdebuginfo=line-tables-only", "-Cstrip=none"];

/// The simulator looks this variable of the runtime up.
const EXPORT: &str = "-Clink-arg=-Wl,--export-dynamic-symbol=stormglass_points_1";

#[derive(Args)]
pub(crate) struct Rustc {
    #[arg(required = true)]
    command: Vec<OsString>,
}

impl Rustc {
    pub(crate) fn execute(self) -> CommandResult {
        let folder = env::var_os(FOLDER).ok_or_else(|| CommandError::usage("use `stormglass cargo`"))?;
        let wrapper = env::var_os(WRAPPER).filter(|wrapper| !wrapper.is_empty());
        let words: Vec<OsString> = wrapper.into_iter().chain(self.command.iter().cloned()).collect();
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]);
        if self.has("-vV") {
            // Cargo does not see the flags of a wrapper, but builds again when this output changes.
            let status = command.status()?;
            writeln!(std::io::stdout(), "stormglass-points: {}", version())?;
            return Ok(u8::from(!status.success()));
        }
        let target = values_of(&self.command, "--target").pop();
        let is_linux = target.as_ref().is_none_or(|target| target.to_string_lossy().contains("linux"));
        if is_linux && !self.command.iter().any(|word| word.as_encoded_bytes().starts_with(b"--print")) {
            let runtime = runtime(Command::new(&self.command[0]), Path::new(&folder), target.as_deref())?;
            let mut link = OsString::from("-Clink-arg=");
            link.push(runtime);
            command.args(self.flags()).arg(link).arg(EXPORT);
        }
        let error = os::exec(&mut command);
        Err(CommandError::usage(format!("{} does not start: {error}", words[0].display())))
    }

    fn has(&self, word: &str) -> bool {
        self.command.iter().any(|other| other == word)
    }

    /// Returns the flags for the crate that is compiled.
    fn flags(&self) -> Vec<&'static str> {
        let name = values_of(&self.command, "--crate-name").pop().unwrap_or_default();
        if self.has("proc-macro") || name.as_encoded_bytes().starts_with(b"build_script_") {
            return Vec::new();
        }
        let mut flags =
            if EXEMPT.iter().any(|exempt| name == *exempt) { UNSHARED.to_vec() } else { POINTS.to_vec() };
        let is_level =
            |word: &OsString| word.to_string_lossy().trim_start_matches("-C").starts_with("debuginfo=");
        if name != "stormglass_sim" && !self.command.iter().any(is_level) {
            flags.extend(LINES);
        }
        flags
    }
}

/// Returns a hash of all that the wrapper adds to a build.
pub(super) fn version() -> String {
    format!(
        "{:x}",
        seed_of(&[&POINTS[..], &EXEMPT, &UNSHARED, &LINES, &[EXPORT, RUNTIME]].concat().join(" "))
    )
}

/// Returns the object file of the runtime, which is compiled at its first use.
pub(super) fn runtime(
    mut rustc: Command,
    folder: &Path,
    target: Option<&OsStr>,
) -> Result<PathBuf, CommandError> {
    let triple = target.and_then(|target| Path::new(target).file_name()).unwrap_or("host".as_ref());
    let path = folder.join(format!("points-{}-{}.o", version(), triple.display()));
    if !path.exists() {
        rustc.args(["-Copt-level=2", "-Cpanic=abort", "-Ccodegen-units=1", "-Crelocation-model=pic"]);
        if target.map_or(cfg!(target_arch = "aarch64"), |it| it.as_encoded_bytes().starts_with(b"aarch64")) {
            // The object comes last for the linker, after the library with these functions.
            rustc.arg("-Ctarget-feature=-outline-atomics");
        }
        rustc.args(target.map(|target| ["--target".as_ref(), target]).into_iter().flatten());
        let mut file = tempfile::NamedTempFile::new_in(folder)?;
        file.write_all(&compile(rustc, folder, RUNTIME)?)?;
        file.persist(&path).map_err(std::io::Error::from)?;
    }
    Ok(path)
}

/// Checks that the compiler inserts points, which Rust does not promise.
pub(super) fn check(mut rustc: Command, folder: &Path) -> Result<(), CommandError> {
    const PROBE: &str = "pub fn probe(lock: &std::sync::Mutex<u8>) -> bool { lock.lock().is_ok() }";
    let name = rustc.get_program().display().to_string();
    rustc.args(POINTS);
    let object = compile(rustc, folder, PROBE)?;
    if !String::from_utf8_lossy(&object).contains("__tsan_atomic32_compare_exchange_val") {
        return Err(CommandError::usage(format!(
            "{name} accepts `{}` but inserts no preemption points. Use another toolchain: Rust 1.95 is known to work",
            POINTS[0]
        )));
    }
    Ok(())
}

/// Returns the object code of a library.
fn compile(mut rustc: Command, folder: &Path, source: &str) -> Result<Vec<u8>, CommandError> {
    let scratch = tempfile::tempdir_in(folder)?;
    let (input, output) = (scratch.path().join("stormglass_points.rs"), scratch.path().join("points.o"));
    fs::write(&input, source)?;
    rustc.args(["--edition=2024", "--crate-type=lib", "--emit=obj", "-o"]).arg(&output).arg(input);
    let name = rustc.get_program().display().to_string();
    let ended =
        rustc.output().map_err(|error| CommandError::usage(format!("{name} does not start: {error}")))?;
    if !ended.status.success() {
        let said = String::from_utf8_lossy(&ended.stderr);
        return Err(CommandError::usage(format!("{name} cannot build with preemption points:\n{said}")));
    }
    Ok(fs::read(output)?)
}
