//! One end of a connection as a program uses it, and the exchange of its datagrams.

use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::rc::Rc;

use bytes::Bytes;
use stormglass_sim::net::{UdpSocket, lookup_host};
use stormglass_sim::rand::random_u64;
use stormglass_sim::select;
use stormglass_sim::sync::Notify;
use stormglass_sim::task::spawn;
use stormglass_sim::time::{sleep, timeout};

use crate::bugs::{Bug, Bugs};
use crate::message::{Content, Datagram, LONGEST};
use crate::protocol::{Endpoint, Settings};
use crate::spec::{Observation, Probe, Side};

/// The configuration of an end.
#[derive(Debug, Clone, Default)]
pub struct Config {
    /// The parameters of the protocol.
    pub settings: Settings,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

/// An open connection. Dropping it closes it, without a word on whether all messages have arrived.
#[derive(Debug)]
pub struct Connection(Rc<Link>);

impl Connection {
    /// Opens a connection.
    ///
    /// # Errors
    /// `TimedOut` if the server is silent for the configured epochs, and those of resolving its name and of opening a port.
    pub async fn connect(server: &str, config: Config) -> io::Result<Connection> {
        let address = lookup_host(server).await?.next();
        let address = address.ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, "no address"))?;
        let own: IpAddr = match address.ip() {
            ip if ip.is_loopback() => ip,
            IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
            IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
        };
        let socket = Rc::new(UdpSocket::bind((own, 0)).await?);
        let (request, Settings { epoch, epoch_limit, .. }) = (random_u64(), config.settings);
        let connect = Datagram { connection: 0, content: Content::Connect { request } }.encode();
        for _ in 0..epoch_limit {
            // What cannot be sent is like a datagram that was lost.
            _ = socket.send_to(&connect, address).await;
            if let Ok(accepted) = timeout(epoch, accepted(&socket, request, config.bugs)).await {
                let (id, incarnation) = accepted?;
                let link = Rc::new(Link::new(id, Side::Client, incarnation, socket, address, config));
                drop(spawn(link.clone().run()));
                return Ok(Connection(link));
            }
        }
        Err(io::Error::new(io::ErrorKind::TimedOut, format!("{server} does not answer")))
    }

    pub(super) fn new(link: Rc<Link>) -> Connection {
        Connection(link)
    }

    /// Waits for the next message.
    ///
    /// # Errors
    /// `ConnectionAborted` if the connection is lost or closed, after all messages that arrived before.
    pub async fn read(&self) -> io::Result<Bytes> {
        let message = self.0.until(|end| match end.read() {
            Some(message) => Some(Ok(message)),
            None => end.is_lost().then(|| Err(lost())),
        });
        let message = message.await?;
        self.0.observe(|connection, side| Observation::Read { connection, side, message: message.clone() });
        Ok(message)
    }

    /// Sends a message. It does not wait: messages for which the window has no room are kept in memory.
    ///
    /// # Errors
    /// `InvalidInput` if the message is longer than [`LONGEST`], `ConnectionAborted` if the connection is lost.
    pub async fn write(&self, message: impl Into<Bytes>) -> io::Result<()> {
        let message = message.into();
        if message.len() > LONGEST {
            let text = format!("a message of {} bytes is longer than {LONGEST}", message.len());
            return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
        }
        if self.0.end.borrow().is_lost() {
            return Err(lost());
        }
        self.0.observe(|connection, side| Observation::Written {
            connection,
            side,
            message: message.clone(),
        });
        let sent = self.0.end.borrow_mut().write(message);
        self.0.send(sent).await;
        Ok(())
    }

    /// Waits until the other end has received all messages, and closes the connection.
    ///
    /// # Errors
    /// `ConnectionAborted` if the connection is lost before.
    pub async fn close(self) -> io::Result<()> {
        self.0.end.borrow_mut().close();
        let has_delivered = self.0.until(|end| end.has_ended().then(|| end.has_delivered_all())).await;
        if !has_delivered {
            return Err(lost());
        }
        self.0.observe(|connection, side| Observation::Closed { connection, side });
        Ok(())
    }

    /// Returns the number that the server drew when it started. Another one means that it has restarted.
    pub fn incarnation(&self) -> u64 {
        self.0.incarnation
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.0.end.borrow_mut().close();
        self.0.changed.notify_waiters();
    }
}

fn lost() -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionAborted, "the connection is lost or closed")
}

/// Waits until the server has accepted a request for a connection. Returns the connection and the server's incarnation.
async fn accepted(socket: &UdpSocket, request: u64, bugs: Bugs) -> io::Result<(u64, u64)> {
    let mut buffer = vec![0; BUFFER];
    loop {
        let (datagram, _) = receive(socket, &mut buffer, bugs).await?;
        match datagram.content {
            Content::Accept { request: answered, incarnation } if answered == request => {
                return Ok((datagram.connection, incarnation));
            }
            _ => {}
        }
    }
}

/// The size of a buffer for any datagram.
pub(super) const BUFFER: usize = 1 << 16;

/// Waits for an undamaged datagram.
pub(super) async fn receive(
    socket: &UdpSocket,
    buffer: &mut [u8],
    bugs: Bugs,
) -> io::Result<(Datagram, SocketAddr)> {
    loop {
        let (length, from) = socket.recv_from(buffer).await?;
        let mut datagram = Datagram::decode(&buffer[..length]);
        if bugs.has(Bug::IgnoresChecksum) {
            datagram = buffer[..length].get(4..).and_then(|encoded| postcard::from_bytes(encoded).ok());
        }
        if let Some(datagram) = datagram {
            return Ok((datagram, from));
        }
    }
}

/// One end with its socket.
#[derive(Debug)]
pub(super) struct Link {
    id: u64,
    side: Side,
    incarnation: u64,
    socket: Rc<UdpSocket>,
    /// The address of the other end.
    address: SocketAddr,
    end: RefCell<Endpoint>,
    changed: Notify,
    config: Config,
}

impl Link {
    pub(super) fn new(
        id: u64,
        side: Side,
        incarnation: u64,
        socket: Rc<UdpSocket>,
        address: SocketAddr,
        config: Config,
    ) -> Link {
        let end = RefCell::new(Endpoint::new(config.settings, config.bugs));
        Link { id, side, incarnation, socket, address, end, changed: Notify::new(), config }
    }

    /// Exchanges the datagrams of a client until the connection ends.
    async fn run(self: Rc<Self>) {
        let receives = async {
            let mut buffer = vec![0; BUFFER];
            while let Ok((datagram, _)) = receive(&self.socket, &mut buffer, self.config.bugs).await {
                if datagram.connection == self.id {
                    self.handle(datagram.content).await;
                }
            }
        };
        select! {
            () = self.keep() => {}
            () = receives => self.lose(),
        }
    }

    /// Ends the connection because its socket is gone.
    pub(super) fn lose(&self) {
        self.end.borrow_mut().lose();
        self.changed.notify_waiters();
    }

    /// Repeats messages and notices silence, until the connection ends.
    pub(super) async fn keep(&self) {
        let ended = self.until(|end| end.has_ended().then_some(()));
        let epochs = async {
            loop {
                sleep(self.config.settings.epoch).await;
                let contents = self.end.borrow_mut().end_epoch();
                self.changed.notify_waiters();
                self.send(contents).await;
            }
        };
        select! {
            () = ended => {}
            () = epochs => {}
        }
        self.send(vec![Content::Close]).await;
    }

    /// Handles a datagram of this connection.
    pub(super) async fn handle(&self, content: Content) {
        let number = if let Content::Data { number, .. } = content { Some(number) } else { None };
        if let Content::Ack { number: number @ 1.. } = content {
            self.observe(|connection, side| Observation::Acknowledged { connection, side, number });
        }
        let answers = self.end.borrow_mut().receive(content);
        if let Some(number) = number.filter(|&number| self.end.borrow().has_received(number)) {
            self.observe(|connection, side| Observation::Kept { connection, side, number });
        }
        self.changed.notify_waiters();
        if self.config.bugs.has(Bug::AcknowledgesTwice) {
            self.send(answers.clone()).await;
        }
        self.send(answers).await;
    }

    pub(super) async fn send(&self, contents: Vec<Content>) {
        for content in contents {
            if let Content::Data { number, .. } = content {
                let window = self.config.settings.window;
                self.observe(|connection, side| Observation::Sent { connection, side, number, window });
            }
            let datagram = Datagram { connection: self.id, content }.encode();
            // What cannot be sent is like a datagram that was lost.
            _ = self.socket.send_to(&datagram, self.address).await;
        }
    }

    /// Waits until `ask` returns a value.
    async fn until<T>(&self, ask: impl Fn(&mut Endpoint) -> Option<T>) -> T {
        loop {
            let changed = self.changed.notified();
            let answer = ask(&mut self.end.borrow_mut());
            match answer {
                Some(answer) => return answer,
                None => changed.await,
            }
        }
    }

    fn observe(&self, seen: impl FnOnce(u64, Side) -> Observation) {
        self.config.probe.observe(|| seen(self.id, self.side));
    }
}
