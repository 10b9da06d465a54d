//! What a node really sends: the hook by which a test makes it lie.

use std::fmt;
use std::rc::Rc;

/// Decides what a node sends in place of a message. An honest node, the default, sends the message itself.
pub struct Outgoing<M>(Option<Rc<Replace<M>>>);

/// Gets the receiver and a message.
type Replace<M> = dyn Fn(&str, M) -> Vec<M>;

impl<M> Outgoing<M> {
    /// Makes a node send what `replace` returns for a receiver and a message.
    pub fn replaced(replace: impl Fn(&str, M) -> Vec<M> + 'static) -> Self {
        Outgoing(Some(Rc::new(replace)))
    }

    /// Returns what is sent to a receiver in place of a message.
    #[doc(hidden)]
    pub fn pass(&self, to: &str, message: M) -> Vec<M> {
        match &self.0 {
            Some(replace) => replace(to, message),
            None => vec![message],
        }
    }
}

impl<M> Default for Outgoing<M> {
    fn default() -> Self {
        Outgoing(None)
    }
}

impl<M> Clone for Outgoing<M> {
    fn clone(&self) -> Self {
        Outgoing(self.0.clone())
    }
}

impl<M> fmt::Debug for Outgoing<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_some() { "Outgoing(replaced)" } else { "Outgoing" })
    }
}
