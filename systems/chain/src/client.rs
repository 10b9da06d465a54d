//! The client: finds the head and the tail, and repeats each request until it is answered.

use crate::spec::Ghost;

/// A client, which has one operation at a time. The observer's `G` is that of its system.
pub type Client<G = Ghost> = stormglass_base::objects::Client<G>;
