//! Recognises Go's programs, and prepares the commands that run its test programs.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;

use object::{Object, ReadCache};
use stormglass_sim::process::Program;

use super::build_tools::Builder;
use super::stale;
use super::story::Command;

const VERBOSE: &str = "-test.v";

pub(super) fn is_go_program(path: &Path) -> bool {
    let Ok(file) = File::open(path) else { return false };
    object::File::parse(&ReadCache::new(file)).is_ok_and(|it| it.section_by_name(".go.buildinfo").is_some())
}

/// Completes the commands that run Go tests. `typed` is the program that the user has named.
pub(super) fn prepare(commands: &mut [Command], typed: &Path) {
    let go = if typed.ends_with("go") { Some(typed.to_owned()) } else { Program::new("go").find().ok() };
    let mut by_module = BTreeMap::new();
    for command in commands.iter_mut().filter(|command| command.is_go_test()) {
        command.report_skipped_go_tests();
        let module = command.folder.ancestors().find(|folder| folder.join("go.mod").is_file());
        if let Some((go, module)) = go.as_ref().zip(module) {
            let find = || stale::find(go, module, &command.hidden);
            command.stale = by_module.entry(module.to_owned()).or_insert_with(find).clone();
        }
    }
}

impl Command {
    /// Returns whether the program is one of Go's test programs, and no `go test -exec` reads its output.
    fn is_go_test(&self) -> bool {
        match self.builder {
            Some(builder) => builder == Builder::Go,
            None => self.program.extension().is_some_and(|it| it == "test") && is_go_program(&self.program),
        }
    }

    /// Passes `-test.v`, without which a program that skips all its tests prints the same as one that passes them.
    /// The user's own spelling of the flag is dropped, so that `go test -v` gives a seed the same run as `go test`.
    fn report_skipped_go_tests(&mut self) {
        self.arguments.retain(|word| !matches!(word.strip_prefix(VERBOSE), Some("" | "=true" | "=false")));
        self.arguments.insert(0, VERBOSE.to_owned());
    }
}
