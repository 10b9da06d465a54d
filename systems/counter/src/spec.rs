//! The promise of the system: it counts as this sequential counter does.

use stormglass_base::sequential::{Numbered, Sequential};

use crate::message::Add;

/// The number of requests so far.
#[derive(Debug, Default)]
pub struct Count(u64);

impl Sequential for Count {
    type Request = Add;

    fn execute(&mut self, _: &Numbered<Add>) -> u64 {
        self.0 += 1;
        self.0
    }
}
