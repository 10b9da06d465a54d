//! The exit status of a simulated program.

use std::fmt;

/// How a linked process, or the first process of an executable, has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Exit {
    /// It has exited with this code.
    Code(i32),
    /// This signal has ended it.
    Signal(i32),
    /// Its node has crashed or lost power.
    Stopped,
}

/// The signals of Linux from 1 on, without `SIG`.
const SIGNALS: &str = "HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT CHLD CONT STOP \
     TSTP TTIN TTOU URG XCPU XFSZ VTALRM PROF WINCH IO PWR SYS";

impl Exit {
    /// Returns whether it has exited with code 0.
    pub fn is_success(self) -> bool {
        self == Exit::Code(0)
    }
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Exit::Code(code) => write!(f, "exit code {code}"),
            Exit::Signal(signal) => match (1..).zip(SIGNALS.split(' ')).find(|(number, _)| *number == signal)
            {
                Some((_, name)) => write!(f, "signal {signal} (SIG{name})"),
                None => write!(f, "signal {signal}"),
            },
            Exit::Stopped => f.write_str("a crash or power loss of its node"),
        }
    }
}
