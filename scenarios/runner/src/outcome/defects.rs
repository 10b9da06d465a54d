//! Recognises the errors of programs that no fault excuses.

use stormglass_sim::activity::is_programming_panic;

use super::ErrorOrigin;

/// The exceptions that show a mistake in the code, whatever the environment did.
const PROGRAMMING_ERRORS: &str = "AttributeError ImportError IndexError KeyError \
    ModuleNotFoundError NameError RecursionError TypeError UnboundLocalError ZeroDivisionError \
    RangeError ReferenceError ArithmeticException ArrayIndexOutOfBoundsException ClassCastException \
    ConcurrentModificationException IndexOutOfBoundsException NullPointerException StackOverflowError \
    StringIndexOutOfBoundsException NoSuchElementException NoMethodError StopIteration";

/// The exceptions of C++ that do the same.
const LOGIC_ERRORS: &str = "bad_any_cast bad_function_call bad_optional_access bad_variant_access length_error logic_error out_of_range";

/// JavaScript's `fetch` reports network errors with this type.
const FETCH_ERRORS: [&str; 2] = ["TypeError: fetch failed", "TypeError: terminated"];

/// The beginnings of the lines with which glibc and the runtime of C++ abort a program that has damaged its memory, or
/// has misused a container.
const MEMORY_ERRORS: [&str; 13] = [
    "free(): ",
    "malloc(): ",
    "realloc(): ",
    "munmap_chunk(): ",
    "malloc_consolidate(): ",
    "mremap_chunk(): ",
    "double free or corruption",
    "corrupted size vs. prev_size",
    "corrupted double-linked list",
    "Fatal glibc error: ",
    "*** stack smashing detected",
    "*** buffer overflow detected",
    "pure virtual method called",
];

/// Returns whether a line announces an abort for damaged or misused memory.
pub fn is_memory_error(line: &str) -> bool {
    let line = line.trim();
    let thrown = line.strip_prefix("terminate called after throwing an instance of 'std::");
    MEMORY_ERRORS.iter().any(|start| line.starts_with(start))
        || thrown.is_some_and(|class| LOGIC_ERRORS.split(' ').any(|name| class.starts_with(name)))
}

impl ErrorOrigin {
    /// Returns the type of the exception without its package, or else the first word of the message.
    pub fn class(&self) -> &str {
        let name = self.message.as_deref().unwrap_or_default().split([':', ' ']).next();
        name.and_then(|name| name.rsplit('.').next()).unwrap_or_default()
    }

    /// Returns whether this is a mistake in the code. An assertion is none, since programs also stop on purpose with one.
    pub fn is_bug(&self) -> bool {
        let message = self.message.as_deref().unwrap_or_default();
        PROGRAMMING_ERRORS.split(' ').any(|name| name == self.class()) && !FETCH_ERRORS.contains(&message)
            || message.ends_with(" during iteration")
            || is_programming_panic(message)
            || is_memory_error(message)
    }

    /// Returns whether this is a failed assertion, in the words of C, Java, JavaScript, Python or Rust.
    pub fn is_assertion(&self) -> bool {
        let message = self.message.as_deref().unwrap_or_default();
        message.contains("Assertion")
            || message.to_lowercase().contains("assertion failed")
            || message.contains("assertion `left ")
    }

    /// Returns whether this is an error that no unavailable dependency justifies.
    pub fn is_programming_error(&self) -> bool {
        self.is_bug() || self.class() == "AssertionError"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_of_the_environment_is_no_bug() {
        for message in [
            "TypeError: x is null",
            "java.lang.NullPointerException",
            "runtime error: index out of range",
            "attempt to subtract with overflow",
            "internal error: entered unreachable code",
            "RuntimeError: dictionary changed size during iteration",
            "terminate called after throwing an instance of 'std::bad_function_call'",
            "free(): double free detected in tcache 2",
        ] {
            assert!(ErrorOrigin::of(message).is_bug(), "{message}");
        }
        for message in [
            "TypeError: fetch failed",
            "Error: connect ECONNREFUSED",
            "DuplicateKeyError: 3",
            "AssertionError: the write has failed",
            "called `Result::unwrap()` on an `Err` value: Os { code: 5 }",
            "",
        ] {
            assert!(!ErrorOrigin::of(message).is_bug(), "{message}");
        }
    }
}
