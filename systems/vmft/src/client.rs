//! The client: that of chain replication, which finds the host of the primary.

use crate::spec::Ghost;

/// A client, which has one operation at a time.
pub type Client = stormglass_base::objects::Client<Ghost>;
