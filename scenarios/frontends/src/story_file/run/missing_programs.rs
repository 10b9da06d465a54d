//! Warns if a script does not find a program that the host has, because the story does not make it `readable`.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::env;
use std::path::Path;
use std::rc::Rc;

use stormglass_harness::Stage;
use stormglass_harness::internal::Remark;
use stormglass_sim::guard;
use stormglass_sim::process::Program;

/// The most names that are looked up, since a server may answer "not found" for each of many keys.
const MAX_NAMES: usize = 100;

/// What precedes and follows the name of a missing program in the words of shells, `env`, `timeout`, Python, Go, Node
/// and Java.
const MESSAGES: [[&str; 2]; 7] = [
    [": ", ": not found"],
    [": ", ": command not found"],
    [" ", ": No such file or directory"],
    ["FileNotFoundError: [Errno 2] No such file or directory: ", ""],
    ["exec: ", ": executable file not found"],
    ["spawn ", " ENOENT"],
    ["Cannot run program ", ": error=2"],
];

/// The names of the programs that a run may have missed.
#[derive(Clone, Default)]
pub(super) struct MissingPrograms(Rc<RefCell<BTreeSet<String>>>);

impl MissingPrograms {
    pub(super) fn warn_at_end(stage: &Stage) -> MissingPrograms {
        let missing = MissingPrograms::default();
        let names = missing.0.clone();
        let of_end = stage.clone();
        stage.context().evidence.add_final_check(move || {
            // No run depends on the answer, so findings do not record these lookups.
            for name in names.take().iter().filter(|name| guard::unguarded(|| is_on_host(name))) {
                let (owner, path) = if name.contains('/') {
                    ("the host", name.clone())
                } else {
                    ("your PATH", format!("$PATH/{name}"))
                };
                of_end.context().evidence.note(Remark::MissingProgram { name, owner, path: &path });
            }
            Vec::new()
        });
        missing
    }

    pub(super) fn listen(&self, program: Program) -> Program {
        let names = self.0.clone();
        program.on_line(move |_, line| {
            if let Some(name) = str::from_utf8(line).ok().and_then(missing_name)
                && names.borrow().len() < MAX_NAMES
            {
                names.borrow_mut().insert(name.to_owned());
            }
        })
    }
}

fn missing_name(line: &str) -> Option<&str> {
    MESSAGES.iter().find_map(|[before, after]| {
        let head = if after.is_empty() { line } else { line.split_once(after)?.0 };
        let name = head.rsplit_once(before)?.1.trim().trim_matches(['"', '\'', '‘', '’']);
        (!name.is_empty() && !name.contains(' ')).then_some(name)
    })
}

/// Returns whether the host has a program with this name or path, which the nodes do not see.
fn is_on_host(name: &str) -> bool {
    if name.contains('/') {
        return name.starts_with('/') && name.contains("bin/") && is_hidden_file(Path::new(name));
    }
    let folders = env::var_os("PATH").unwrap_or_default();
    let found = env::split_paths(&folders).map(|folder| folder.join(name)).find(|path| path.is_file());
    found.is_some_and(|path| is_hidden_file(&path))
}

/// Returns whether the host has this file outside of the folders that every node sees.
fn is_hidden_file(path: &Path) -> bool {
    path.is_file()
        && !["/bin", "/sbin", "/usr/bin", "/usr/sbin"].iter().any(|folder| path.starts_with(folder))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_is_found_in_the_words_of_each_runtime() {
        for line in [
            "sh: 1: exec: my-db: not found",
            "run.sh: line 3: my-db: command not found",
            "timeout: failed to run command ‘my-db’: No such file or directory",
            "FileNotFoundError: [Errno 2] No such file or directory: 'my-db'",
            "exec: \"my-db\": executable file not found in $PATH",
            "Error: spawn my-db ENOENT",
        ] {
            assert_eq!(missing_name(line), Some("my-db"), "{line}");
        }
    }
}
