//! Decides which programs and source files are worth covering.

use std::path::{Component, Path, PathBuf};

use crate::stack::{GO_STANDARD, LIBRARIES, without_version};

const INTERPRETERS: &str = "ash bash beam bun dash deno dotnet java lua luajit mono node nodejs perl php pypy python ruby sh tclsh zsh";

/// Parts of the paths under which compilers' own code was built, besides [`LIBRARIES`].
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
    let is_candidate = |path: &String| is_source(path) && !is_of_go(path) && !is_of_toolchain(path);
    let is_own = |path: &String| is_candidate(path) && !is_dependency(path);
    if paths.iter().any(is_own) {
        paths.iter().map(is_own).collect()
    } else {
        paths.iter().map(is_candidate).collect()
    }
}

/// Returns the rest of the path after each occurrence of `part`.
fn after<'a>(path: &'a str, part: &'a str) -> impl Iterator<Item = &'a str> {
    path.match_indices(part).map(|(start, part)| &path[start + part.len()..])
}

fn first_folder(path: &str) -> &str {
    path.split_once('/').map_or("", |(folder, _)| folder)
}

/// Returns whether a file belongs to a compiler or a standard library. A project may have folders with the same names, so a
/// file that exists on the host must also be where compilers install theirs.
fn is_of_toolchain(path: &str) -> bool {
    let is_version = |rest: &str| rest.trim_start_matches('v').starts_with(|c: char| c.is_ascii_digit());
    let is_installed = || {
        path.contains("/usr/include/")
            || path.contains("/lib/rustlib/")
            || after(path, "/include/c++/").chain(after(path, "/lib/clang/")).any(is_version)
            || after(path, "/lib/gcc/").any(|rest| rest.split('/').nth(1).is_some_and(is_version))
    };
    LIBRARIES.split(' ').chain(TOOLCHAINS).any(|it| path.contains(it))
        && (is_installed() || !Path::new(path).is_file())
}

/// Returns whether a file belongs to a package that Cargo or Go has downloaded or vendored.
fn is_dependency(path: &str) -> bool {
    // Cargo's folders look like `index.crates.io-1949cf8c6b5b557f`.
    let has_hash = |rest: &str| {
        let hash = first_folder(rest).rsplit_once('-').map_or("", |(_, hash)| hash);
        hash.len() == 16 && hash.chars().all(|c| c.is_ascii_hexdigit())
    };
    // Go's look like `module@v1.2.3`.
    let is_version = |rest: &str| {
        let numbers = first_folder(rest).splitn(3, '.');
        numbers.filter(|number| number.starts_with(|c: char| c.is_ascii_digit())).count() == 3
    };
    let is_vendored = |rest: &str| match Path::new(path).extension() {
        // The path of a module begins with a domain.
        Some(extension) if extension == "go" => first_folder(rest).contains('.'),
        _ if !Path::new(path).is_file() => !first_folder(rest).is_empty(),
        _ => Path::new(&path[..path.len() - rest.len()])
            .join(first_folder(rest))
            .join(".cargo-checksum.json")
            .exists(),
    };
    after(path, "/registry/src/").chain(after(path, "/git/checkouts/")).any(has_hash)
        || after(path, "@v").any(is_version)
        || after(path, "/vendor/").any(is_vendored)
}
