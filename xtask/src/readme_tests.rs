//! Tests the cargo commands of the README, without their long builds. The tests of the command run the others.

use std::fs;

use crate::ci::Step;
use crate::root;

fn table(path: &str) -> toml::Table {
    fs::read_to_string(root().join(path)).unwrap().parse().unwrap()
}

#[test]
fn both_builds_have_the_three_systems() {
    let (readme, config) =
        (fs::read_to_string(root().join("README.md")).unwrap(), table(".cargo/config.toml"));
    let commands = Vec::from_iter(readme.lines().filter_map(|line| line.strip_prefix("cargo ")));
    let [demo, test, install] = commands[..] else { panic!("{commands:?}") };
    let alias = |command: &str| config["alias"][command.split(' ').next().unwrap()].as_str().unwrap();
    assert!(alias(test).ends_with("-- ci core --profile demo") && alias(demo).contains("--profile demo "));
    assert!(readme.contains("PATH=\"$PWD/target/demo:"));
    for build in [alias(demo), &install.replace(" -F ", " --features ")] {
        let value = |option| build.split(' ').skip_while(|word| *word != option).nth(1).unwrap();
        assert!(table("Cargo.toml")["profile"].get(value("--profile")).is_some(), "{build}");
        let tree =
            format!("tree --locked -e normal -p stormglass --no-default-features -F {}", value("--features"));
        let crates = Step::new(tree).output().unwrap();
        for system in ["mapreduce", "raft", "shardkv"] {
            assert!(crates.contains(&format!("stormglass-stories-{system} ")), "{build} lacks {system}");
        }
    }
}

#[test]
fn the_workflow_tests_the_oldest_supported_rust() {
    let oldest = &table("Cargo.toml")["workspace"]["package"]["rust-version"];
    let workflow = fs::read_to_string(root().join(".github/workflows/ci.yml")).unwrap();
    assert!(workflow.contains(&format!("part: test, rust: \"{}\"", oldest.as_str().unwrap())));
}
