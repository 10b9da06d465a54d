//! Runs executables under `ptrace` and passes their system calls to the simulated kernel.
//! `docs/internals/executables.md` has an overview.
//!
//! | files | subject |
//! | --- | --- |
//! | [`launcher`], [`tracee`], [`image`], [`pinning`], [`meter`], [`raw`] | real processes under `ptrace` |
//! | [`space`], [`layout`], [`loader`], [`stack`] | their memory, and the programs in it |
//! | [`thread`], [`calls`], [`pace`], [`load`], [`workarounds`], [`life`], [`spin`], [`clock`], [`record`] | simulated threads, which run one at a time in the real processes |
//! | [`preemption`] | stalls of threads, between instructions and at calls |
//! | [`patches`] | the instructions whose results depend on the host |
//! | [`sdk_library`] | the library through which programs send assertions |
//! | [`arch`] | registers, signal frames, instructions and the simulated CPU of one architecture |
//! | [`machine`], [`streams`] | one start of a node |
//! | [`stops`], [`cores`], [`turn`] | core files and debuggers |
//! | [`snapshot`], [`maps`] | copies of a running world |

#[cfg_attr(target_arch = "aarch64", path = "../arch/aarch64/traced/mod.rs")]
#[cfg_attr(target_arch = "x86_64", path = "../arch/x86_64/traced/mod.rs")]
mod arch;
mod calls;
mod clock;
mod cores;
mod image;
mod jobs;
mod launcher;
mod layout;
mod life;
mod load;
mod loader;
mod machine;
mod maps;
mod meter;
mod pace;
mod patches;
mod pinning;
mod preemption;
mod raw;
mod record;
mod sdk_library;
mod snapshot;
mod space;
mod spin;
mod stack;
mod stops;
mod streams;
mod thread;
mod tracee;
mod turn;
mod workarounds;

pub(crate) use machine::start;
pub use snapshot::Snapshot;
pub(crate) use tracee::check_executable;

use std::rc::Rc;

use crate::linux::kernel::Failure;

/// A larger mapping, such as the shadow memory of a sanitizer, would take too long to read through.
const LARGEST_READ: u64 = 64 << 30;

pub(crate) fn check() -> Result<(), String> {
    launcher::Launcher::new().and_then(|launcher| Rc::new(launcher).launch()).map(drop).map_err(describe)
}

fn describe(failure: Failure) -> String {
    match failure {
        Failure::Refused(why) => why.into(),
        Failure::Absent { feature, .. } => format!("{feature}: it is not simulated"),
        Failure::Errno(number) => std::io::Error::from_raw_os_error(number).to_string(),
        other => format!("{other:?}"),
    }
}
