//! The paths of static variables and functions, from the names of their symbols.

/// Returns the path of a static variable or a function of Rust, in either mangling scheme; `None` for other symbols.
pub(crate) fn path(symbol: &str) -> Option<String> {
    let demangled = rustc_demangle::try_demangle(symbol).ok()?;
    let (with_hash, path) = (demangled.to_string(), format!("{demangled:#}"));
    // Only the hash tells a symbol of the legacy scheme from one of C++. The optimiser adds suffixes such as `.0`.
    (with_hash != path).then(|| path.split('.').next().unwrap_or_default().to_owned())
}

#[cfg(test)]
mod tests {
    use super::path;

    #[test]
    fn both_schemes_give_paths() {
        for (symbol, expected) in [
            ("_ZN3log6LOGGER17h406548ac978e32a4E.llvm.1", Some("log::LOGGER")),
            ("_ZN27_$LT$a..B$u20$as$u20$c..D$GT$4LAZY17h406548ac978e32a4E", None),
            ("_ZN29_$LT$a..B$u20$as$u20$c..D$GT$4LAZY17h406548ac978e32a4E", Some("<a::B as c::D>::LAZY")),
            ("_RNvNtCsjrHSEGnQ3l9_3std9panicking4HOOK.0", Some("std::panicking::HOOK")),
            ("_RNvNCNvCs1_1a1f03MIN", Some("a::f::{closure#0}::MIN")),
            ("_ZN8snmalloc4poolE", None),
            ("_mi_process", None),
        ] {
            assert_eq!(path(symbol).as_deref(), expected, "{symbol}");
        }
    }
}
