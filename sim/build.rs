//! Sets `has_kernel` on the platforms that run linked processes and executables: Linux on x86-64 or arm64, with a libc that
//! is linked dynamically.
//!
//! With `STORMGLASS_FORCE_FALLBACK` in the environment it is not set, so that CI can check what other platforms compile.
//!
//! Sets `is_optimised` unless the optimisation level is 0.

use std::env;

fn main() {
    println!("cargo::rustc-check-cfg=cfg(has_kernel)");
    println!("cargo::rerun-if-env-changed=STORMGLASS_FORCE_FALLBACK");
    println!("cargo::rustc-check-cfg=cfg(is_optimised)");
    if env::var("OPT_LEVEL").is_ok_and(|level| level != "0") {
        println!("cargo::rustc-cfg=is_optimised");
    }
    let target = |key: &str| env::var(format!("CARGO_CFG_TARGET_{key}")).unwrap_or_default();
    let has_kernel = target("OS") == "linux"
        && matches!(&*target("ARCH"), "x86_64" | "aarch64")
        && matches!(&*target("ENV"), "gnu" | "musl")
        && !target("FEATURE").contains("crt-static")
        && env::var_os("STORMGLASS_FORCE_FALLBACK").is_none();
    if has_kernel {
        println!("cargo::rustc-cfg=has_kernel");
    }
}
