//! Tests the replicated store that the tutorial `docs/start/rust.md` shows.

use std::process::Command;

mod as_written {
    use services::store;

    include!("../../../../../../docs/examples/store/test.rs");
}

mod fixed {
    use services::store_fixed as store;

    include!("../../../../../../docs/examples/store/test.rs");
}

/// Runs a campaign of this program, and returns its exit code and its output.
fn fuzz(arguments: &str) -> (Option<i32>, String) {
    let folder = std::env::temp_dir().join(format!("stormglass-store-{}", std::process::id()));
    std::fs::create_dir_all(&folder).unwrap();
    let mut program = Command::new(std::env::current_exe().unwrap());
    program.args(["stormglass", "fuzz", "--from", "1"]).args(arguments.split(' '));
    let output = program.current_dir(&folder).output().unwrap();
    std::fs::remove_dir_all(&folder).unwrap();
    (output.status.code(), String::from_utf8(output.stdout).unwrap())
}

#[test]
fn the_stale_read_is_found_and_the_fix_holds() {
    let (code, output) = fuzz("worlds/store/as_written/clients_see_one_copy --seeds 100 --fail-fast");
    assert!(code == Some(1) && output.contains("a read is stale"), "{output}");
    let (code, output) = fuzz("worlds/store/fixed/servers_apply_one_log --seeds 20");
    assert_eq!(code, Some(0), "{output}");
}
