//! Byzantine nodes.
//!
//! A Byzantine node runs the correct program, with only its own keys. It passes each outgoing message through
//! a [`Liar`], which withholds some, replays earlier ones, and falsifies others in a way that the system
//! defines. So a node can equivocate, or stay silent towards some.
//!
//! The seed decides which nodes lie, to whom and how often. They collude: they all use the same policy towards a
//! receiver, and never lie to each other. Each lie is one random decision that `shrink` can undo, so it finds the
//! fewest lies that a failure needs, and the outcome lists them. Lies do not end with the storm.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::rc::Rc;

use stormglass_checker::CollectByInsert;
use stormglass_sim::chance::{Ratio, Stream};

use crate::Stage;
use crate::support::RandomStream;

/// The number of earlier messages that a Byzantine node can replay.
const MAX_REPLAYABLE: usize = 50;

/// The exclusive upper bound of the random number that selects the kind of a lie and its details.
const LIE_NUMBERS: u64 = 1 << 20;

/// What a Byzantine node does with a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lie {
    Withhold,
    Repeat,
    Falsify,
}

/// How Byzantine nodes treat one receiver.
#[derive(Clone, Debug)]
struct LiePolicy {
    /// The share of messages that are lies.
    rate: Ratio,
    lies: Vec<Lie>,
}

/// The Byzantine nodes of one run. Clones share their state.
#[derive(Clone)]
pub struct Lies(Rc<LiePlan>);

struct LiePlan {
    stage: Stage,
    liars: Vec<String>,
    /// The policy towards each honest node that was passed to `draw`. `others` applies to the remaining receivers.
    policies: BTreeMap<String, LiePolicy>,
    others: LiePolicy,
}

impl Lies {
    /// Draws which `count` of these nodes lie, and how often they lie to whom. The nodes need not exist yet.
    pub fn draw(stage: &Stage, nodes: &[String], count: usize) -> Lies {
        Lies::with_policies(stage, nodes, count, LiePolicy::draw)
    }

    /// Like [`draw`](Lies::draw), for nodes that falsify messages, but never withhold or replay any.
    pub fn draw_false(stage: &Stage, nodes: &[String], count: usize) -> Lies {
        Lies::with_policies(stage, nodes, count, |stream| LiePolicy {
            lies: vec![Lie::Falsify],
            ..LiePolicy::draw(stream)
        })
    }

    fn with_policies(stage: &Stage, nodes: &[String], count: usize, draw: fn(Stream) -> LiePolicy) -> Lies {
        let stream = |name: &str| stage.world().stream(&RandomStream::Weather(name).to_string());
        let mut liars = nodes.to_vec();
        stream("lies").shuffle(&mut liars);
        liars.truncate(count);
        let policy = |receiver: &String| (receiver.clone(), draw(stream(&format!("lies/{receiver}"))));
        let policies: BTreeMap<_, _> =
            nodes.iter().filter(|node| !liars.contains(node)).map(policy).collect_by_insert();
        let others = draw(stream("lies"));
        if !liars.is_empty() {
            stage.context.evidence.add_weather(format!("Byzantine nodes: {}", liars.join(", ")));
            let towards = policies.iter().map(|(receiver, policy)| (receiver.as_str(), policy));
            for (receiver, policy) in towards.chain([("others", &others)]) {
                if policy.rate != Ratio::ZERO {
                    stage.context.evidence.add_weather(format!("lies to {receiver}: {policy}"));
                }
            }
        }
        Lies(Rc::new(LiePlan { stage: stage.clone(), liars, policies, others }))
    }

    /// Returns whether a node lies.
    pub fn is_liar(&self, node: &str) -> bool {
        self.0.liars.iter().any(|liar| liar == node)
    }

    /// Returns the message filter of a node. `falsify` gets the receiver, a message and a random number; it
    /// returns a false message with a short description, or `None` if it has none.
    pub fn liar<M>(
        &self,
        node: &str,
        falsify: impl Fn(&str, &M, u64) -> Option<(M, String)> + 'static,
    ) -> Liar<M> {
        let falsify = Box::new(falsify);
        Liar { lies: self.clone(), node: node.to_owned(), sent: RefCell::default(), falsify }
    }
}

impl LiePolicy {
    /// Draws whether a receiver is lied to never, always or sometimes.
    fn draw(stream: Stream) -> Self {
        let rate = match stream.below(4) {
            0 => Ratio::ZERO,
            1 => Ratio::percent(100),
            _ => Ratio::from_f64(stream.log_uniform(0.01, 1.0)),
        };
        // A bit mask that selects a non-empty subset of the three kinds of lies.
        let kinds = 1 + stream.below(7);
        let all = [(1, Lie::Withhold), (2, Lie::Repeat), (4, Lie::Falsify)];
        let lies = all.into_iter().filter(|(bit, _)| kinds & bit != 0).map(|(_, lie)| lie).collect();
        Self { rate, lies }
    }
}

/// The filter for the outgoing messages of one node.
pub struct Liar<M> {
    lies: Lies,
    node: String,
    /// The last messages of the node.
    sent: RefCell<VecDeque<M>>,
    falsify: Falsify<M>,
}

type Falsify<M> = Box<dyn Fn(&str, &M, u64) -> Option<(M, String)>>;

impl<M: Clone + fmt::Display> Liar<M> {
    /// Returns what the node sends to a receiver in place of this message.
    pub fn send(&self, to: &str, message: M) -> Vec<M> {
        let stage = &self.lies.0.stage;
        let lie = self.draw_lie(to).and_then(|(lie, details)| self.tell(lie, details, to, &message));
        let mut sent = self.sent.borrow_mut();
        if sent.len() == MAX_REPLAYABLE {
            sent.pop_front();
        }
        sent.push_back(message.clone());
        let Some((messages, text)) = lie else { return vec![message] };
        let text = format!("lies to {to}: {text}");
        if let Some(node) = stage.world().id(&self.node) {
            stage.world().note_on(node, &text);
        }
        stage.context.evidence.add_lie(format!("{} {text}", self.node));
        messages
    }

    /// Draws whether the next message to this receiver is a lie. Returns its kind, and a number for its details.
    fn draw_lie(&self, to: &str) -> Option<(Lie, u64)> {
        let plan = &self.lies.0;
        let policy = plan.policies.get(to).unwrap_or(&plan.others);
        if policy.rate == Ratio::ZERO || self.lies.is_liar(to) {
            return None;
        }
        let stream = plan.stage.world().stream(&RandomStream::Lie { from: &self.node, to }.to_string());
        let number = stream.rarely_below(policy.rate, LIE_NUMBERS)?;
        let kinds = policy.lies.len() as u64;
        Some((policy.lies[(number % kinds) as usize], number / kinds))
    }

    /// Returns the replacement of a message with its description; `None` if this kind of lie does not apply.
    fn tell(&self, lie: Lie, details: u64, to: &str, message: &M) -> Option<(Vec<M>, String)> {
        match lie {
            Lie::Withhold => Some((Vec::new(), format!("keeps back {message}"))),
            Lie::Repeat => {
                let sent = self.sent.borrow();
                let earlier = sent.get((details % (sent.len() as u64).max(1)) as usize)?.clone();
                let text = format!("repeats {earlier}");
                Some((vec![message.clone(), earlier], text))
            }
            Lie::Falsify => (self.falsify)(to, message, details).map(|(message, text)| (vec![message], text)),
        }
    }
}

impl fmt::Display for LiePolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kinds = self.lies.iter().map(|lie| match lie {
            Lie::Withhold => "kept back",
            Lie::Repeat => "repeated",
            Lie::Falsify => "false",
        });
        write!(f, "{} of messages are {}", self.rate, kinds.collect::<Vec<_>>().join(" or "))
    }
}
