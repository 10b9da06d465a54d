//! A process that watches others by their heartbeats, and sends its own to them.

use std::io;
use std::time::Duration;

use stormglass_sim::net::UdpSocket;
use stormglass_sim::select;
use stormglass_sim::time::{Instant, interval, sleep_until};

use crate::bugs::Bugs;
use crate::message::Heartbeat;
use crate::protocol::{Detector, Rule};

/// The configuration of a process.
#[derive(Clone)]
pub struct Config<F> {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// Its index among the processes.
    pub index: u32,
    /// The addresses of all processes, in the same order at each.
    pub processes: Vec<String>,
    /// The time between two heartbeats.
    pub period: Duration,
    /// When a silent process is suspected.
    pub rule: Rule,
    /// Planted bugs.
    pub bugs: Bugs,
    /// Called with the index of a process when it is suspected (`true`), and when there is a heartbeat again (`false`).
    pub report: F,
}

/// Runs the process until its port fails. It never returns `Ok`.
///
/// # Errors
/// Those of the port.
pub async fn run<F: Fn(u32, bool)>(config: Config<F>) -> io::Result<()> {
    let socket = UdpSocket::bind(&*config.address).await?;
    let (start, mut buffer) = (Instant::now(), [0; 64]);
    let new = |_| (Detector::new(config.rule, config.period, Duration::ZERO, config.bugs), false);
    let mut watched: Vec<(Detector, bool)> = config.processes.iter().map(new).collect();
    let mut beats = interval(config.period);
    let heartbeat = postcard::to_stdvec(&Heartbeat { from: config.index }).map_err(io::Error::other)?;
    loop {
        let others = watched.iter().enumerate().filter(|(index, _)| *index != config.index as usize);
        let trusted = others.filter(|(_, (_, is_suspected))| !is_suspected);
        let next = trusted.map(|(index, (detector, _))| (detector.deadline(), index)).min();
        select! {
            _ = beats.tick() => {
                for (index, process) in config.processes.iter().enumerate() {
                    if index != config.index as usize {
                        // A process whose name is unknown gets none.
                        _ = socket.send_to(&heartbeat, &**process).await;
                    }
                }
            }
            received = socket.recv_from(&mut buffer) => {
                // An error is about an earlier datagram that no process received.
                let Ok((length, _)) = received else { continue };
                let Ok(Heartbeat { from }) = postcard::from_bytes(&buffer[..length]) else { continue };
                let Some((detector, is_suspected)) = watched.get_mut(from as usize) else { continue };
                detector.heartbeat(start.elapsed());
                if std::mem::take(is_suspected) {
                    (config.report)(from, false);
                }
            }
            () = async { if let Some((deadline, _)) = next { sleep_until(start + deadline).await } }, if next.is_some() => {
                if let Some((_, index)) = next {
                    watched[index].1 = true;
                    (config.report)(index as u32, true);
                }
            }
        }
    }
}
