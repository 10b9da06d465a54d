//! Links the command at a fixed address. Otherwise the loader relocates 100,000 pointers at every start, which takes
//! as long as all the rest of it. Libraries and tests are linked as usual.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let target = |name: &str| std::env::var(format!("CARGO_CFG_TARGET_{name}")).unwrap_or_default();
    let is_glibc = target("OS") == "linux" && target("ENV") == "gnu" && target("ARCH") == "x86_64";
    if is_glibc && !target("FEATURE").contains("crt-static") {
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
}
