//! The command `stormglass`.

use std::process::ExitCode;

fn main() -> ExitCode {
    #[cfg(feature = "kv")]
    return stormglass::command();
    #[cfg(not(feature = "kv"))]
    stormglass::cli(Vec::new())
}
