//! Finds out from the text of a script whether it tests the exit code of an early stage of a pipeline.
//!
//! The system calls do not show this, since a shell waits for every stage with or without `pipefail`.

use std::path::Path;

use stormglass_harness::internal::verdict::ProcessLog;
use stormglass_sim::process::ChildEnd;
use stormglass_sim::{NodeId, World, guard, inputs};

use super::text::is_listed;

/// Larger files are no scripts.
const MAX_LENGTH: usize = 1 << 20;

/// Stands for `||`, so that each `|` that remains is a pipe.
const OR: &str = "\0";

/// Returns whether a script on the node of `log` tests the exit code of this stage.
pub(super) fn is_tested(log: &ProcessLog, child: &ChildEnd) -> bool {
    let world = log.stage().world();
    // A client on a node of its own has given that its name.
    let Some(node) = log.node().or_else(|| world.id(&log.name())) else { return false };
    let line = String::from_utf8_lossy(child.command_line.as_deref().unwrap_or_default());
    let name = name_in_script(&line);
    !name.is_empty() && scripts(world, node).iter().any(|script| tests_stage(script, name))
}

/// Returns the word by which a script names a command: `audit.py` for `python3 audit.py`, which is also how the kernel
/// starts `./audit.py`. The name of the interpreter would match its other uses too.
fn name_in_script(command_line: &str) -> &str {
    let mut words = command_line.split('\0').map(|word| word.rsplit('/').next().unwrap_or(word));
    let program = words.next().unwrap_or_default();
    let is_interpreter = program.starts_with("python") || is_listed(program, "node perl ruby sh bash dash");
    words
        .next()
        .filter(|word| is_interpreter && !word.is_empty() && !word.starts_with('-'))
        .unwrap_or(program)
}

/// Returns the first arguments of the programs of a node, and the files that these name.
fn scripts(world: World, node: NodeId) -> Vec<String> {
    let Some(main) = world.external_program(node) else { return Vec::new() };
    let mut scripts = Vec::new();
    for launch in main.jobs().iter().chain([&main]).map(|program| program.launch()) {
        let read = |word: &str| {
            let path = launch.folder.join(word);
            let on_disk = world.disk(node, |disk| disk.content(&path)).ok().filter(|it| !it.is_empty());
            let is_visible = (launch.readable.iter().chain([&launch.folder]))
                .any(|folder| folder.parent().is_some() && path.starts_with(folder));
            on_disk.or_else(|| is_visible.then(|| read_from_host(&path))?)
        };
        let arguments = launch.arguments.iter().map(|argument| argument.to_string_lossy());
        let arguments: Vec<_> = arguments.collect();
        // The options of a shell count as part of its script.
        let (options, operands): (Vec<_>, Vec<_>) =
            arguments.iter().map(|it| &**it).partition(|it| it.starts_with('-') || *it == "pipefail");
        for operand in operands.into_iter().take(2) {
            let file = operand.split(' ').next().and_then(read).filter(|it| it.len() <= MAX_LENGTH);
            let text = file.and_then(|bytes| String::from_utf8(bytes).ok()).unwrap_or_default();
            scripts.push(format!("{}\n{operand}\n{text}", options.join(" ")));
        }
    }
    scripts
}

fn read_from_host(path: &Path) -> Option<Vec<u8>> {
    guard::unguarded(|| {
        inputs::metadata(path).ok().filter(|file| file.is_file() && file.size <= MAX_LENGTH as u64)?;
        inputs::read(path).ok()
    })
}

/// Returns whether the program `name` writes into pipelines of a script, and the script tests its exit code in each.
fn tests_stage(script: &str, name: &str) -> bool {
    let lines = script.lines().filter(|line| !line.trim_start().starts_with('#'));
    // A script continues after `audit | tee log && echo ok` by accident, so only `||` handles a failure.
    let script = Vec::from_iter(lines).join("\n").replace("\\\n", " ").replace("||", OR);
    let is_tested = |(at, _): (usize, &str)| {
        let (before, after) = script.split_at(at);
        let (_, stages) = after.split_once('|').filter(|(command, _)| !command.contains('\n'))?;
        let (stages, rest) = stages.split_once([';', '\n']).unwrap_or((stages, ""));
        let next = rest.trim_start().split([';', '\n']).next().unwrap_or_default();
        let first_word = before.rsplit([';', '\n']).next().and_then(|it| it.split_whitespace().next());
        let has_pipefail = before.rfind("o pipefail").is_some_and(|at| !before[..at].ends_with('+'));
        let has_test = stages.contains(OR)
            || next.contains("$?")
            || first_word.is_some_and(|word| is_listed(word, "if elif while until !"));
        Some(has_pipefail && has_test || next.contains("PIPESTATUS"))
    };
    let mut uses = script.match_indices(name).filter_map(is_tested).peekable();
    uses.peek().is_some() && uses.all(|is_tested| is_tested)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_is_named_without_its_interpreter() {
        let names =
            ["/usr/bin/python3\0./audit.py\0", "python3\0-c\0x\0", "./audit\0log\0"].map(name_in_script);
        assert_eq!(names, ["audit.py", "python3", "audit"]);
    }

    #[test]
    fn a_stage_is_tested_only_if_its_exit_code_is_kept_and_read() {
        for (script, is_tested) in [
            ("set -o pipefail; ./audit | tee log || true", true),
            ("set -euo pipefail\nif ./audit 2>&1 \\\n | tee log; then :; fi", true),
            ("set -o pipefail\n./audit | tee log\ncode=$?", true),
            ("./audit | tee log; echo ${PIPESTATUS[0]}", true),
            ("./audit | tee log || true", false),
            ("set -eo pipefail; ./audit | tee log && echo ok; echo done", false),
            ("# set -o pipefail\n./audit | tee log || true", false),
            ("set -o pipefail; set +o pipefail; ./audit | tee log || true", false),
            ("set -o pipefail; ./audit | tee log; ls || true", false),
            ("set -o pipefail\n./audit | tee log || true\n./audit | tee log", false),
            ("set -o pipefail; ls | tee log || true", false),
        ] {
            assert_eq!(tests_stage(script, "audit"), is_tested, "{script}");
        }
    }
}
