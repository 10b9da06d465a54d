//! Decides which programs and source files are worth covering.

use std::path::{Component, Path, PathBuf};

use crate::stack::{GO_STANDARD, LIBRARIES, without_version};

const INTERPRETERS: &str = "ash bash beam bun dash deno dotnet java lua luajit mono node nodejs perl php pypy python ruby sh tclsh zsh";

/// Parts of the paths of compilers' own code, besides [`LIBRARIES`].
const TOOLCHAINS: [&str; 8] = [
    "/include/c++/",
    "/lib/gcc/",
    "/lib/clang/",
    "/libgcc/",
    "/gcc/common/",
    "/gcc/include/",
    "/compiler-rt/",
    "_cgo_",
];

/// Parts of the paths of packages that Cargo and Go have downloaded.
const DEPENDENCIES: [&str; 4] = ["/registry/src/", "/git/checkouts/", "@v", "/vendor/"];

pub(super) fn is_interpreter(program: &str) -> bool {
    let suffix = &program[without_version(program).len()..];
    let is_version = suffix.chars().all(|c| c.is_ascii_digit() || c == '.') || suffix == ".smp";
    is_version && INTERPRETERS.split(' ').any(|it| it == without_version(program))
}

/// Removes `.` and `..` from a path, so that each source file has one.
pub(super) fn normalized(path: &Path) -> String {
    let mut plain = PathBuf::new();
    for component in path.components() {
        match component {
            Component::CurDir => {}
            Component::ParentDir if plain.file_name().is_some() => _ = plain.pop(),
            other => plain.push(other),
        }
    }
    plain.to_string_lossy().into_owned()
}

/// Returns for each source file of a program whether it is covered. Standard libraries never are, and downloaded
/// packages only if the program consists of them.
pub(super) fn choose(paths: &[String]) -> Vec<bool> {
    // With `-trimpath`, the root is empty.
    let go_root = paths.iter().find_map(|path| path.strip_suffix("runtime/mgcsweep.go"));
    let is_of_go = |path: &str| match go_root {
        Some("") => GO_STANDARD.split(' ').chain(["vendor"]).any(|it| path.split('/').next() == Some(it)),
        root => root.is_some_and(|root| path.starts_with(root)),
    };
    // A line of assembly may be data, or a part of an instruction.
    let is_source = |path: &str| {
        Path::new(path).extension().is_some_and(|it| !["s", "S", "asm"].map(AsRef::as_ref).contains(&it))
    };
    let is_candidate = |path: &String| {
        is_source(path)
            && !is_of_go(path)
            && !LIBRARIES.split(' ').chain(TOOLCHAINS).any(|it| path.contains(it))
    };
    let is_own = |path: &String| is_candidate(path) && !DEPENDENCIES.iter().any(|it| path.contains(it));
    if paths.iter().any(is_own) {
        paths.iter().map(is_own).collect()
    } else {
        paths.iter().map(is_candidate).collect()
    }
}
