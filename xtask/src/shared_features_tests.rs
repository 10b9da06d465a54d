//! Tests that the dependencies of a user's service do not make Cargo compile the simulator again.

use std::collections::BTreeSet;

use crate::ci::Step;

/// Returns each crate that `cargo tree` selects, such as `syn v3`, once with each of its features.
fn features(selection: &str) -> BTreeSet<(String, String)> {
    let tree = Step::new(format!("tree --locked {selection} --prefix none --format {{p}}|{{f}}"));
    let mut found = BTreeSet::new();
    for line in tree.output().unwrap().lines() {
        let (package, features) = line.trim_end_matches(" (*)").split_once('|').unwrap();
        // The lock files may differ in compatible versions.
        let parts = if package.contains(" v0.") { 2 } else { 1 };
        let name = Vec::from_iter(package.split('.').take(parts)).join(".");
        found.extend(features.split(',').map(|feature| (name.clone(), feature.to_owned())));
    }
    found
}

#[test]
fn axum_and_reqwest_add_no_feature_below_the_simulator() {
    let below = features("-e normal,build -p stormglass-sim");
    let enabled = features("-e normal,build -p stormglass-runner");
    let services =
        features("--manifest-path scenarios/external/crates/services/Cargo.toml --no-default-features");
    assert!(services.iter().any(|(name, _)| name.starts_with("axum ")), "{services:?}");
    let is_below = |name: &String| below.iter().any(|(other, _)| other == name);
    let added = Vec::from_iter(services.difference(&enabled).filter(|(name, _)| is_below(name)));
    assert!(added.is_empty(), "enable these in scenarios/runner/Cargo.toml: {added:?}");
}
