//! The modules of a crate do not import each other in a circle.

use std::collections::{BTreeMap, BTreeSet};

use super::Violation;
use super::source::{code, heads, words};
use super::tree::{File, Tree};

const CRATES: [&str; 8] = [
    "sim",
    "scenarios/check",
    "checker",
    "systems/base",
    "scenarios/runner",
    "scenarios/harness",
    "scenarios/frontends",
    "scenarios/builtin/kit",
];

/// Modules that import each other for a reason: each is one subject in several files.
const ACCEPTED: [(&str, &[&str]); 0] = [];

/// Folders that only group modules. Each module in them is checked like a top module.
const GROUPS: [(&str, &[&str]); 1] =
    [("sim/src/", &["linux", "model", "schedule", "unsupported", "arch", "aarch64", "x86_64"])];

/// The platform's half of a public module, which counts as that module.
const HALVES: [(&str, &str, &str); 4] = [
    ("sim/src/", "fork", "guard"),
    ("sim/src/", "interpose", "guard"),
    ("sim/src/", "linked", "process"),
    ("sim/src/", "traced", "process"),
];

/// Each top module with those that it imports.
pub(super) type Imports = BTreeMap<String, BTreeSet<String>>;

pub(super) fn no_import_cycles(tree: &Tree) -> Vec<Violation> {
    CRATES
        .iter()
        .flat_map(|name| cycle(&format!("{name}/src"), &imports(tree, &format!("{name}/src/"))))
        .collect()
}

pub(super) fn cycle(folder: &str, imports: &Imports) -> Option<Violation> {
    let accepted = |a: &str, b: &str| {
        ACCEPTED.iter().any(|(of, modules)| *of == folder && modules.contains(&a) && modules.contains(&b))
    };
    let reach = |start: &str| {
        let (mut seen, mut open) = (BTreeSet::new(), vec![start.to_owned()]);
        while let Some(module) = open.pop() {
            for next in imports.get(&module).into_iter().flatten().filter(|next| !accepted(&module, next)) {
                if seen.insert(next.clone()) {
                    open.push(next.clone());
                }
            }
        }
        seen
    };
    let reached: BTreeMap<&String, BTreeSet<String>> =
        imports.keys().map(|module| (module, reach(module))).collect();
    let (module, others) = reached.iter().find(|(module, others)| others.contains(**module))?;
    let circle: Vec<&str> = others
        .iter()
        .filter(|other| reached.get(other).is_some_and(|back| back.contains(*module)))
        .map(String::as_str)
        .collect();
    Some(Violation {
        path: folder.to_owned(),
        line: 0,
        what: format!("these modules import each other in a circle: {}", circle.join(", ")),
        remedy: "move what both sides need into a module below them",
    })
}

fn imports(tree: &Tree, source: &str) -> Imports {
    let files: Vec<(&File, &str)> =
        tree.rust().filter_map(|file| Some((file, file.path.strip_prefix(source)?))).collect();
    let groups = GROUPS.iter().find(|(of, _)| *of == source).map_or(&[][..], |(_, groups)| groups);
    let ungrouped = |text: &str| {
        groups.iter().fold(text.to_owned(), |text, group| text.replace(&format!("{group}::"), ""))
    };
    let whole = |name: &str| {
        let half = HALVES.iter().find(|(of, half, _)| *of == source && *half == name);
        half.map_or(name, |(.., whole)| whole).to_owned()
    };
    let module_of = |path: &str| {
        whole(path.split('/').find(|part| !groups.contains(part)).unwrap_or(path).trim_end_matches(".rs"))
    };
    let modules: BTreeSet<String> = files
        .iter()
        .map(|(_, path)| module_of(path))
        .filter(|name| name != "lib" && name != "main")
        .collect();
    let exports =
        files.iter().find(|(_, path)| *path == "lib.rs").map(|(file, _)| exports(&ungrouped(&file.text)));
    let exports = exports.unwrap_or_default();
    let mut imports = Imports::new();
    for (file, path) in &files {
        let module = module_of(path);
        if !modules.contains(&module) || path.ends_with("tests.rs") || path.contains("/tests/") {
            continue;
        }
        let text = file.text.split("#[cfg(test)]\nmod ").next().unwrap_or_default();
        let text = ungrouped(&code(text));
        let names = words(&text, "crate").filter(|at| text[*at..].starts_with("crate::"));
        let names = names.flat_map(|at| heads(&text, at + "crate::".len()));
        let named = names.map(|name| exports.get(name).cloned().unwrap_or_else(|| whole(name)));
        let others = named.filter(|name| *name != module && modules.contains(name));
        imports.entry(module.clone()).or_default().extend(others);
    }
    imports
}

/// Returns the items that `lib.rs` re-exports, each with its module.
fn exports(text: &str) -> BTreeMap<String, String> {
    let text = code(text);
    let mut exports = BTreeMap::new();
    for at in words(&text, "use") {
        let line = text[at + 3..].split(';').next().unwrap_or_default().trim();
        let Some((module, items)) = line.split_once("::") else { continue };
        for item in items.trim_matches(['{', '}']).split(',') {
            let name = item.split(" as ").last().unwrap_or(item).rsplit("::").next().unwrap_or(item);
            exports.insert(name.trim().trim_matches(['{', '}']).to_owned(), module.to_owned());
        }
    }
    exports
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tidy::caught;

    #[test]
    fn a_circle_inside_of_a_group_is_found() {
        let a = ("sim/src/model/a/mod.rs", "use crate::model::b::x;");
        assert_eq!(caught(no_import_cycles, &[a, ("sim/src/model/b.rs", "")]), [""; 0]);
        assert_eq!(
            caught(no_import_cycles, &[a, ("sim/src/model/b.rs", "use crate::model::{a, c};")]),
            ["sim/src:0"]
        );
    }

    #[test]
    fn a_circle_of_imports_is_found() {
        let lib = ("sim/src/lib.rs", "pub use b::{Item, Other as Alias};");
        let a = ("sim/src/a/mod.rs", "use crate::{\n    Alias,\n    a::inner,\n};");
        let b = ("sim/src/b.rs", "use crate::c::x;\n#[cfg(test)]\nmod tests {\n    use crate::a;\n}");
        let c = ("sim/src/c.rs", "// crate::a\nfn f() {}");
        assert_eq!(caught(no_import_cycles, &[lib, a, b, c]), [""; 0]);
        let circle = ("sim/src/c.rs", "fn f() { crate::a::g() }");
        assert_eq!(caught(no_import_cycles, &[lib, a, b, circle]), ["sim/src:0"]);
        assert_eq!(caught(no_import_cycles, &[("checker/src/c.rs", circle.1), lib, a, b]), [""; 0]);
    }
}
