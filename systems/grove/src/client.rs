//! The client: that of chain replication, which finds the server that takes updates, and any that answers queries.

use crate::spec::Ghost;

/// A client, which has one operation at a time.
pub type Client = stormglass_base::objects::Client<Ghost>;
