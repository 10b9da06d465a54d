//! Tests that the calls to the operating system behave alike on every platform.

use std::fs;
use std::time::Duration;

use super::*;
use crate::support::wall::Stopwatch;

#[test]
fn a_file_keeps_its_identity_until_it_is_replaced() {
    let folder = tempfile::tempdir().unwrap();
    let at = |name| folder.path().join(name);
    let file = create_new(&at("a"), 0o600).unwrap();
    fs::hard_link(at("a"), at("b")).unwrap();
    assert!(is_at(&file, &at("a")) && is_at(&file, &at("b")));
    fs::write(at("c"), "").unwrap();
    assert!(!is_at(&file, &at("c")) && !is_at(&file, &at("missing")));
}

#[test]
fn a_directory_can_be_synced() {
    sync_directory(tempfile::tempdir().unwrap().path()).unwrap();
}

#[test]
fn cpu_time_passes_while_the_process_computes() {
    let clock = Stopwatch::start();
    let before = cpu_time();
    while cpu_time() < before + Duration::from_millis(50) {}
    // No host has that many cores, so this fails if the unit is wrong.
    assert!(cpu_time() - before < clock.elapsed() * 1000);
}
