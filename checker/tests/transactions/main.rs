//! Tests of transactions: comparison with brute force, the anomalies of the papers, and files.

mod agreement;
mod dirty;
mod files;
mod histories;
mod large;
mod levels;
mod oracle;
mod papers;
mod repeated;
