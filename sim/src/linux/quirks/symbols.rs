//! The symbols that distinguish a language runtime from the code under test, so that most breakpoints go to
//! the latter.

use super::python::INTERPRETER_SYMBOL;

/// Exported symbols that identify an ELF file as a language runtime, and not as the code under test:
/// libc, its loader, libstdc++, the unwinder, the JVM, Python, Ruby, Node.
pub(crate) const RUNTIME_EXPORTS: [&str; 8] = [
    "gnu_get_libc_version",
    "_dl_allocate_tls",
    "__gxx_personality_v0",
    "_Unwind_Resume",
    "JNI_CreateJavaVM",
    INTERPRETER_SYMBOL,
    "ruby_init",
    "napi_create_object",
];
/// The name prefixes of the functions in the runtimes and standard libraries of Go, Rust and the sanitizers.
pub(crate) const RUNTIME_PREFIXES: &str = "runtime internal/ syscall. reflect. fmt. strconv. strings. bytes. unicode regexp flag. \
    sort. math time. os. io. io/ errors. path. path/ hash/ text/ go/ testing encoding/ crypto/ compress/ vendor/ type. type: \
    3std 4core 5alloc 4test 7getopts 5gimli 9addr2line 11miniz_oxide 14rustc_demangle \
    11__sanitizer 6__asan 6__tsan __asan __tsan __interceptor";
/// Runtime functions with these name prefixes are treated as code under test.
pub(crate) const OWN_PREFIXES: [&str; 4] =
    ["runtime.map", "internal/runtime/maps", INTERPRETER_SYMBOL, "18InterpreterRuntime"];
/// The endings of the names of functions that begin a critical section. glibc gives each several names.
pub(crate) const LOCK_SUFFIXES: [&str; 3] =
    ["pthread_mutex_lock", "pthread_rwlock_wrlock", "pthread_rwlock_rdlock"];
