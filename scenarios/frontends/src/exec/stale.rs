//! Refuses a Go test that starts a program of its module whose sources have changed since it was built.
//!
//! `go test` builds only the test program. If that starts its servers from other files, it would test old code.
//! A module may also contain old builds that no test uses, so a stale program counts only once a run has started it.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::{self, Stdio};
use std::time::SystemTime;
use std::{env, fs};

use serde::{Deserialize, Serialize};
use stormglass_harness::internal::{Failure, RunResult, shell_word};
use stormglass_harness::{Stage, Verdict, Violation};
use stormglass_sim::guard;

use super::go_test::is_go_program;

const CLAIM: &str = "the programs that the test starts are up to date";

/// The folders that are not searched. Go builds nothing in `testdata`, so a program there is meant to stay as it is.
const SKIPPED: [&str; 2] = [".git", "testdata"];

/// Go's runtime alone has more bytes than this, so smaller files need not be opened.
const MIN_PROGRAM_SIZE: u64 = 256 << 10;

/// What Go records in place of the package of a program that was built from a list of files.
const FROM_FILES: &str = "command-line-arguments";

/// The template with which `go list` prints the path of each source file outside the standard library.
const SOURCES: &str = "{{if not .Standard}}{{range .GoFiles}}{{$.Dir}}/{{.}}\n{{end}}\
    {{range .CgoFiles}}{{$.Dir}}/{{.}}\n{{end}}{{end}}";

/// The recorded build flags that the command for a new build repeats.
const FLAGS: [&str; 5] = ["-race=", "-trimpath=", "-tags=", "-ldflags=", "-gcflags="];

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct StaleProgram {
    path: PathBuf,
    /// A source file that is newer than the program.
    source: PathBuf,
    /// The shell command that builds the program again.
    rebuild: String,
}

/// The Go sources and the Go programs below the folder of a module.
#[derive(Default)]
struct ModuleFiles {
    sources: Vec<PathBuf>,
    programs: Vec<PathBuf>,
}

impl ModuleFiles {
    fn search(&mut self, folder: &Path, hidden: &Path) {
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            let (path, Ok(kind)) = (entry.path(), entry.file_type()) else { continue };
            let is_large = || entry.metadata().is_ok_and(|found| found.len() >= MIN_PROGRAM_SIZE);
            if kind.is_dir() && path != hidden && !SKIPPED.iter().any(|name| entry.file_name() == *name) {
                self.search(&path, hidden);
            } else if kind.is_file() && path.extension() == Some(OsStr::new("go")) {
                self.sources.push(path);
            } else if kind.is_file() && is_large() && is_go_program(&path) {
                self.programs.push(path);
            }
        }
    }

    /// Returns the files of `package main` that a program was built from. Go keeps their paths for its stack traces.
    /// If the module has moved since, the file that is named after the program is the best guess.
    fn main_files(&self, program: &Path) -> Vec<PathBuf> {
        let content = fs::read(program).unwrap_or_default();
        let is_main = |path: &&PathBuf| {
            fs::read_to_string(path).is_ok_and(|text| text.lines().any(|it| it.trim_end() == "package main"))
        };
        let is_in_program =
            |path: &&PathBuf| memchr::memmem::find(&content, path.as_os_str().as_encoded_bytes()).is_some();
        let files = Vec::from_iter(self.sources.iter().filter(is_main).filter(is_in_program).cloned());
        if files.is_empty() { vec![program.with_extension("go")] } else { files }
    }
}

fn modified(path: &Path) -> Option<SystemTime> {
    path.metadata().ok()?.modified().ok()
}

/// Returns the stale programs of the module in `root`, outside the folder `hidden`. `go` is the path of Go's tool.
pub(super) fn find(go: &Path, root: &Path, hidden: &Path) -> Vec<StaleProgram> {
    let mut files = ModuleFiles::default();
    files.search(root, hidden);
    files.sources.sort();
    let latest_edit = files.sources.iter().filter_map(|path| modified(path)).max();
    let suspects = files.programs.iter().filter(|program| modified(program) < latest_edit);
    suspects.filter_map(|program| examine(go, root, &files, program)).collect()
}

/// Asks Go how a program was built and from which sources. Returns `None` if none of them is newer than the program.
fn examine(go: &Path, root: &Path, files: &ModuleFiles, program: &Path) -> Option<StaleProgram> {
    let ask = |arguments: &[&str], targets: &[PathBuf]| {
        let mut tool = process::Command::new(go);
        tool.args(arguments).args(targets).current_dir(root).env("GOPROXY", "off").stdin(Stdio::null());
        String::from_utf8(tool.output().ok()?.stdout).ok()
    };
    let build = ask(&["version", "-m"], &[program.to_owned()])?;
    let targets = match build.lines().find_map(|line| line.strip_prefix("\tpath\t"))? {
        FROM_FILES => files.main_files(program),
        package => vec![package.into()],
    };
    let settings = build.lines().filter_map(|line| line.strip_prefix("\tbuild\t"));
    let flags = settings.filter(|setting| FLAGS.iter().any(|flag| setting.starts_with(flag)));
    let flags = Vec::from_iter(flags.map(|flag| flag.strip_suffix("=true").unwrap_or(flag)));
    let tags = flags.iter().copied().filter(|flag| flag.starts_with("-tags="));
    let list = Vec::from_iter(["list", "-e", "-deps", "-f", SOURCES].into_iter().chain(tags));
    let sources = ask(&list, &targets)?;
    let is_newer = |source: &&Path| source.starts_with(root) && modified(source) > modified(program);
    let source = sources.lines().map(Path::new).find(is_newer)?;
    let mut words = vec!["go build".to_owned()];
    // Go has quoted the values that contain spaces.
    words.extend(flags.iter().map(|flag| (*flag).to_owned()));
    words.push(format!("-o {}", shell_word(&shown(program))));
    words.extend(targets.iter().map(|target| shell_word(&shown(target))));
    Some(StaleProgram { path: program.to_owned(), source: source.to_owned(), rebuild: words.join(" ") })
}

/// Returns an absolute path as seen from the current folder, and any other path unchanged.
fn shown(path: &Path) -> String {
    super::named_paths::relative(path, &env::current_dir().unwrap_or_default()).display().to_string()
}

impl StaleProgram {
    /// Returns whether this is the program that a test in `folder` has started by the path `typed`.
    fn is_started_by(&self, typed: &str, folder: &Path) -> bool {
        match folder.join(typed).canonicalize() {
            Ok(started) => self.path.canonicalize().is_ok_and(|own| own == started),
            // The path begins at another working directory, which is no longer known.
            Err(_) => self.path.ends_with(typed.trim_start_matches("./").trim_start_matches("../")),
        }
    }
}

/// Makes a run in `folder` broken if it starts one of these programs.
pub(super) fn forbid(stage: &Stage, folder: PathBuf, programs: Vec<StaleProgram>) {
    let of_end = stage.clone();
    stage.context().evidence.add_final_check(move || {
        let executed = of_end.context().evidence.executed();
        let has_run = |stale: &&StaleProgram| {
            guard::suspend(|| executed.iter().any(|it| stale.is_started_by(&it.program, &folder)))
        };
        let describe = |it: &StaleProgram| {
            let [path, source] = [&it.path, &it.source].map(|path| shown(path));
            format!(
                "the test starts {path}, which is older than {source}; build it again with `{}`, or move it into \
                 a folder called testdata if it is meant to be old",
                it.rebuild
            )
        };
        let lines = Vec::from_iter(programs.iter().filter(has_run).map(describe));
        let violation = (!lines.is_empty()).then(|| Violation::new("harness", CLAIM, lines.join("\n")));
        Vec::from_iter(violation.map(|violation| Failure::new(Verdict::Broken, violation)))
    });
}

/// Returns the reason for refusing the command, if a run has started stale programs.
pub(super) fn refusal(outcome: &RunResult) -> Option<String> {
    let failure = outcome.failures.iter().find(|failure| failure.violation.claim == CLAIM)?;
    Some(failure.violation.witness.clone())
}
