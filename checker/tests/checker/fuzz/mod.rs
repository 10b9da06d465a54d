//! Runs the checks of the fuzz targets without a fuzzer: on all stored inputs, on parts of them, and on
//! random bytes.
//!
//! The folder `inputs` has a folder for each target, with seeds for a fuzzer, and with inputs that found a
//! bug, whose names start with `found-`. See `fuzz/README.md`.

mod targets;

use std::fs;
use std::path::{Path, PathBuf};
use targets::TARGETS;

fn inputs(target: &str) -> Vec<PathBuf> {
    let folder =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../checker/tests/checker/fuzz/inputs").join(target);
    let listed = fs::read_dir(&folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
    let mut files: Vec<PathBuf> = listed.map(|entry| entry.expect("readable").path()).collect();
    files.sort();
    files
}

/// The random number generator SplitMix64.
fn noise(seed: &mut u64) -> u64 {
    stormglass_checker::split_mix(seed)
}

#[test]
fn every_kept_input_is_survived() {
    for (name, target) in TARGETS {
        let inputs = inputs(name);
        assert!(!inputs.is_empty(), "{name} has something to begin with");
        for path in inputs {
            target(&fs::read(&path).expect("readable"));
        }
    }
}

#[test]
fn broken_inputs_are_survived() {
    let mut seed = 11;
    for (name, target) in TARGETS {
        for path in inputs(name) {
            let whole = fs::read(&path).expect("readable");
            for _ in 0..40 {
                let mut bytes = whole.clone();
                for _ in 0..1 + noise(&mut seed) % 4 {
                    let at = noise(&mut seed) as usize % (bytes.len() + 1);
                    match noise(&mut seed) % 3 {
                        0 => bytes.truncate(at),
                        1 => bytes.insert(at, noise(&mut seed) as u8),
                        _ => {
                            bytes.iter_mut().skip(at).take(1).for_each(|byte| *byte ^= noise(&mut seed) as u8)
                        }
                    }
                }
                target(&bytes);
            }
        }
    }
}

#[test]
fn noise_is_survived() {
    let mut seed = 5;
    for (_, target) in TARGETS {
        for round in 0..300 {
            let bytes: Vec<u8> = (0..round % 60).map(|_| noise(&mut seed) as u8).collect();
            target(&bytes);
        }
    }
}

/// Each target needs a file in `fuzz/fuzz_targets` and an entry in the manifest.
#[test]
fn every_target_can_be_fuzzed() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("fuzz");
    let manifest = fs::read_to_string(folder.join("Cargo.toml")).expect("there is one");
    for (name, _) in TARGETS {
        let path = format!("fuzz_targets/{name}.rs");
        let code = fs::read_to_string(folder.join(&path)).unwrap_or_else(|error| panic!("{path}: {error}"));
        assert!(code.contains(&format!("fuzz({name:?}")), "{path} runs another target:\n{code}");
        assert!(manifest.contains(&format!("path = {path:?}")), "fuzz/Cargo.toml does not name {path}");
    }
}
