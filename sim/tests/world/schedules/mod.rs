//! Scheduling strategies and exhaustive search. Strategies find bugs that depend on order, are deterministic,
//! and respect their lateness. The search explores every order once.

mod brute_force;
mod search;
mod strategies;
