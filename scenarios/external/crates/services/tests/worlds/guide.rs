//! Tests the web service of the tutorial `docs/start/rust.md`.

use std::process::Command;

mod as_written {
    use services::visits;

    include!("../../../../../../docs/examples/visits_test.rs");
}

mod fixed {
    use services::visits_fixed as visits;

    include!("../../../../../../docs/examples/visits_test.rs");
}

#[test]
fn the_cause_is_told_and_the_fix_holds() {
    let folder = std::env::temp_dir().join(format!("stormglass-guide-{}", std::process::id()));
    std::fs::create_dir_all(&folder).unwrap();
    let output = |seed: Option<&str>, test: &str| {
        let mut program = Command::new(std::env::current_exe().unwrap());
        program.envs(seed.map(|seed| ("STORMGLASS_SEED", seed)));
        String::from_utf8(program.args(["--ignored", test]).current_dir(&folder).output().unwrap().stdout)
            .unwrap()
    };
    // Try several seeds, because the run that a seed gives changes with the simulator. Many of them fail.
    let mut outputs = (0..40).map(|seed| output(Some(&seed.to_string()), "guide::as_written::"));
    let failed = outputs.find(|output| output.contains("power loss: /visits")).unwrap_or_default();
    let fixed = output(None, "guide::fixed::");
    std::fs::remove_dir_all(&folder).unwrap();
    assert!(failed.contains("1 failed") && failed.contains("power loss: /visits"), "{failed}");
    assert!(fixed.contains("1 passed"), "{fixed}");
}
