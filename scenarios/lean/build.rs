//! Sets the configuration option `lean`, under which the shared source leaves out some modules.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(lean)");
    println!("cargo::rustc-cfg=lean");
}
