//! Warns if a script has started a program of the system, although the user's `PATH` has another build of it.

use std::path::{Path, PathBuf};
use std::{env, fs};

use stormglass_harness::Stage;
use stormglass_harness::internal::Remark;
use stormglass_sim::guard;
use stormglass_sim::process::Usage;

use crate::story_file::setup::Setup;

pub(super) fn warn_at_end(stage: &Stage, setup: &'static Setup) {
    let of_end = stage.clone();
    stage.context().evidence.add_final_check(move || {
        let evidence = &of_end.context().evidence;
        for usage in evidence.executed() {
            if let Some((name, own)) = other_build(setup, &usage) {
                evidence.note(Remark::OtherBuild { used: &usage.program, own: &own, name: &name });
            }
        }
        Vec::new()
    });
}

/// Returns the name of a program that the story does not name, and the other build that the user's `PATH` has.
fn other_build(setup: &Setup, executed: &Usage) -> Option<(String, String)> {
    let (path, mut members) = (Path::new(&executed.program), setup.nodes.iter().chain(&setup.clients));
    let is_named = members.clone().flat_map(|member| member.all_commands()).any(|command| {
        command.path() == path
            || command.arguments.iter().any(|argument| argument.contains(&executed.program))
    });
    if is_named || path.is_relative() || members.find(|it| it.host.name == executed.node)?.base.is_some() {
        return None;
    }
    let (name, own) = (path.file_name()?.display(), guard::unguarded(|| shadow_of(path))?);
    Some((name.to_string(), own.display().to_string()))
}

/// Returns the other file that comes before this program in the user's `PATH`. No run depends on the answer, so
/// findings do not record these lookups.
fn shadow_of(program: &Path) -> Option<PathBuf> {
    let (name, real) = (program.file_name()?, fs::canonicalize(program).ok()?);
    let mut found = Vec::from_iter(env::split_paths(&env::var_os("PATH")?).map(|folder| folder.join(name)));
    found.retain(|path| path.is_file());
    let position = found.iter().position(|path| fs::canonicalize(path).is_ok_and(|it| it == real));
    // A program outside of any `PATH` was started by its full name.
    let is_searched = program
        .parent()
        .is_some_and(|it| ["/bin", "/sbin", "/usr/bin", "/usr/sbin"].map(Path::new).contains(&it));
    found.into_iter().next().filter(|_| position.map_or(is_searched, |position| position > 0))
}
