//! Hosts without `fork`, where a check runs in the command's own process.

use std::io;
use std::time::Duration;

use stormglass_harness::internal::os::needs_unix;

use super::{Delivery, Work};

pub(crate) fn supervise(timeout: Option<Duration>, check: Work<'_>) -> io::Result<Delivery> {
    if timeout.is_some() {
        return Err(needs_unix("--time"));
    }
    let mut delivery = Delivery::default();
    check(&mut |message| delivery.add(message));
    Ok(delivery)
}

pub(crate) fn has_little_address_space() -> bool {
    false
}
