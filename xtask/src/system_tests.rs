//! `cargo xtask test SYSTEM`: the tests of one built-in system, without building the others.

use crate::ci::Step;
use crate::workspace::{STORIES, Workspace};

/// Test one built-in system: unit tests, stories, planted bugs and determinism
#[derive(clap::Args)]
pub(crate) struct Test {
    /// Its name, as `stormglass systems` lists it
    system: String,
}

impl Test {
    pub(crate) fn run(&self) -> Result<(), String> {
        let workspace = Workspace::read()?;
        let name = &self.system;
        let known: Vec<&str> =
            workspace.packages.iter().filter_map(|package| package.name.strip_prefix(STORIES)).collect();
        if !known.contains(&name.as_str()) {
            return Err(format!("no system is called `{name}`; there are: {}", known.join(", ")));
        }
        let stories = format!("{STORIES}{name}");
        let built = workspace.with_dependencies([stories.clone()].into());
        let mut features = vec!["stormglass/stormglass-kit".to_owned(), format!("stormglass/{stories}")];
        for package in workspace.packages.iter().filter(|package| built.contains(&package.name)) {
            let is_always_there =
                ["stormglass-base", "stormglass-counter", "stormglass-kv"].contains(&&*package.name);
            if package.folder().starts_with("systems") && !is_always_there {
                features.push(format!("stormglass-systems/{}", package.name));
            }
        }
        // With xtask, the dependencies have the features that they have in the whole workspace, and are built once.
        let packages =
            format!("-p stormglass-{name} -p {stories} -p stormglass-systems -p stormglass -p xtask");
        let targets = "--lib --test systems --test stories";
        let line =
            format!("test {packages} {targets} --no-default-features --features {}", features.join(","));
        Step::new(line).with(crate::ci::SYSTEMS, name).run()
    }
}
