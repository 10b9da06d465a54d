//! Names the platforms on which linked processes and executables run.
//!
//! - `has_kernel`: Linux on x86-64 or aarch64, with a libc that is linked dynamically. Linked processes need it.
//! - `has_tracer`: the same, on x86-64 only. Executables need it.
//!
//! With `STORMGLASS_FORCE_FALLBACK` in the environment neither is set, so that CI can check what other platforms compile.

use std::env;

fn main() {
    println!("cargo::rustc-check-cfg=cfg(has_kernel, has_tracer)");
    println!("cargo::rerun-if-env-changed=STORMGLASS_FORCE_FALLBACK");
    let target = |key: &str| env::var(format!("CARGO_CFG_TARGET_{key}")).unwrap_or_default();
    let has_kernel = target("OS") == "linux"
        && matches!(&*target("ARCH"), "x86_64" | "aarch64")
        && matches!(&*target("ENV"), "gnu" | "musl")
        && !target("FEATURE").contains("crt-static")
        && env::var_os("STORMGLASS_FORCE_FALLBACK").is_none();
    if has_kernel {
        println!("cargo::rustc-cfg=has_kernel");
        if target("ARCH") == "x86_64" {
            println!("cargo::rustc-cfg=has_tracer");
        }
    }
}
