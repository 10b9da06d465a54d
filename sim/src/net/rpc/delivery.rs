//! Delivers requests and replies.

use std::task::Waker;

use crate::NodeId;
use crate::engine::WorldState;
use crate::model::network::{CallKey, Content, Header, Host, PortName, Protocol, Role, Status};

impl WorldState {
    /// Puts a request into the inbox of its server.
    #[inline(always)]
    pub(crate) fn call_arrives(
        &mut self,
        index: u32,
        last_port: u32,
        from: NodeId,
        host: Host,
        (to, port): (NodeId, u16),
    ) -> Option<Waker> {
        let name = PortName::new(Protocol::Call, to, port);
        let slot = self.net.listener(last_port, from, to, name);
        let Some(port) = self.net.ports.in_slot(slot).filter(|_| host == Host::PUBLIC) else {
            return self.call_arrives_by_address(index, to, host, port);
        };
        self.net.messages.enqueue(&mut port.inbox, index);
        port.waiters.take(&mut self.wakers)
    }

    /// Delivers a request by the table of bindings: one to a loopback address, or one that is refused.
    #[cold]
    fn call_arrives_by_address(&mut self, index: u32, node: NodeId, host: Host, port: u16) -> Option<Waker> {
        let ip = self.address_of(node, host, port).ip();
        let rank = |role| matches!(role, Role::Calls(_)).then_some(0);
        let Some(Role::Calls(slot)) =
            self.net.bindings.receiver(Protocol::Call.port(node, port), ip, 0, rank)
        else {
            self.refuse_call(index);
            return None;
        };
        let port = self.net.ports.at(slot);
        self.net.messages.enqueue(&mut port.inbox, index);
        port.waiters.take(&mut self.wakers)
    }

    /// Refuses a request, as a kernel answers with RST: the host is up and nothing listens.
    #[cold]
    fn refuse_call(&mut self, index: u32) {
        let Header { from: client, to: server, label, content, .. } = self.net.messages.get(index).header;
        self.net.messages.release(index);
        if let Content::Call { call, port, .. } = content {
            self.miss_port(client, server, port);
            let refusal = Content::Reply { call, status: Status::NoListener };
            self.transmit(server, client, label.reply(), refusal, Vec::new());
        }
    }

    /// Gives a reply to the task that waits for it.
    #[inline(always)]
    pub(crate) fn reply_arrives(&mut self, index: u32, call: CallKey, status: Status) -> Option<Waker> {
        if status != Status::Ok {
            let Header { from, to, .. } = self.net.messages.get(index).header;
            self.count_control_message(from, to);
        }
        match self.net.calls.get(call) {
            // A refusal is only final if no other copy of the request can take effect.
            Some(call) if call.reply.is_none() && (status == Status::Ok || call.copies <= 1) => {
                call.reply = Some(index);
                call.waker.take()
            }
            // The call has ended already, or this is a duplicate.
            _ => {
                self.net.messages.release(index);
                None
            }
        }
    }
}
