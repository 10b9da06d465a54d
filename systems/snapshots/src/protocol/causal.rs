//! Causal delivery of broadcasts (Birman, Schiper and Stephenson, "Lightweight Causal and Atomic Group Multicast", 1991): a post waits until
//! all that its author had seen are there.

use super::VectorClock;
use crate::bugs::{Bug, Bugs};
use crate::message::Post;

/// The notice board of one branch.
#[derive(Debug, Default)]
pub struct Notices {
    /// The number of posts of each branch that this one shows.
    shown: VectorClock,
    /// The posts in the order in which this branch shows them.
    posts: Vec<Post>,
    /// Posts that have arrived too early.
    early: Vec<Post>,
    bugs: Bugs,
}

impl Notices {
    /// Creates an empty board.
    pub fn new(branches: u32, bugs: Bugs) -> Notices {
        Notices { shown: VectorClock::new(branches), bugs, ..Notices::default() }
    }

    /// Returns the posts that this branch shows.
    pub fn posts(&self) -> &[Post] {
        &self.posts
    }

    /// Adds a post of this branch, and returns it for the others.
    pub fn write(&mut self, author: u32, text: String) -> Post {
        self.shown.increment(author);
        let post = Post { author, seen: self.shown.clone(), text };
        self.posts.push(post.clone());
        post
    }

    /// Receives a post, and shows it and others whose turn it is.
    pub fn receive(&mut self, post: Post) {
        let place = if self.bugs.has(Bug::ShowsNewestFirst) { 0 } else { self.early.len() };
        self.early.insert(place, post);
        while let Some(at) = self.early.iter().position(|post| self.is_next(post)) {
            let post = self.early.remove(at);
            self.shown.increment(post.author);
            self.posts.push(post);
        }
        if self.bugs.has(Bug::DropsEarlyPosts) {
            self.early.clear();
        }
    }

    /// Returns whether a post is the next of its author, and all others that the author had seen are here.
    fn is_next(&self, post: &Post) -> bool {
        post.seen.counts().all(|(branch, seen)| {
            let shown = self.shown.get(branch);
            if branch == post.author {
                seen == shown + 1
            } else {
                seen <= shown || self.bugs.has(Bug::ChecksOnlyAuthor)
            }
        })
    }
}
