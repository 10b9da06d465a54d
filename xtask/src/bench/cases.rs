//! The histories on which the checker is measured.

/// A row of the table.
pub(super) struct Case {
    /// The description in the table.
    pub(super) name: &'static str,
    /// The model, as the first argument of the programs.
    pub(super) model: &'static str,
    /// The files below the folder of histories; a `*` in the name stands for any text.
    pub(super) file: &'static str,
    /// The arguments with which `judging generate` creates such a history if the folder has none: model, clients,
    /// keys, operations, and values (0: each value is written once).
    pub(super) generate: Option<[&'static str; 5]>,
}

const fn recorded(name: &'static str, model: &'static str, file: &'static str) -> Case {
    Case { name, model, file, generate: None }
}

const fn generated(
    name: &'static str,
    model: &'static str,
    file: &'static str,
    generate: [&'static str; 5],
) -> Case {
    Case { name, model, file, generate: Some(generate) }
}

pub(super) const CASES: [Case; 14] = [
    recorded("Jepsen logs of etcd, compare-and-set", "cas-register", "porcupine/etcd/*.log"),
    recorded("MIT 6.824 map, 10 clients", "kv-lab", "porcupine/kv/c10-ok.txt"),
    recorded("the same, not linearizable", "kv-lab", "porcupine/kv/c10-bad.txt"),
    generated("map, 1 client, 1 key", "kv", "A-seq-1c-1k-100000", ["kv", "1", "1", "100000", "0"]),
    generated("map, 10 clients, 1 key", "kv", "B-reg-10c-1k-10000", ["kv", "10", "1", "10000", "0"]),
    generated("map, 20 clients, 1 key", "kv", "B-reg-20c-1k-1000", ["kv", "20", "1", "1000", "0"]),
    generated(
        "map, 50 clients, 1 key, 5 values",
        "kv",
        "B-reg-50c-1k-1000-v5",
        ["kv", "50", "1", "1000", "5"],
    ),
    generated("map, 10 clients, 100 keys", "kv", "C-kv-10c-100k-100000", ["kv", "10", "100", "100000", "0"]),
    generated("map, 10 clients, 10 keys", "kv", "C-kv-10c-10k-1000000", ["kv", "10", "10", "1000000", "0"]),
    generated(
        "appends, 50 clients, 10 keys",
        "kv",
        "D-app-50c-10k-5000",
        ["append", "50", "10", "5000", "0"],
    ),
    generated(
        "compare-and-set, 16 clients, 5 values",
        "kv",
        "cas-16c-1k-1000-v5",
        ["cas", "16", "1", "1000", "5"],
    ),
    generated("queue, 10 clients", "queue", "H-queue-10c-10000", ["queue", "10", "1", "10000", "0"]),
    generated("stack, 10 clients", "stack", "H-stack-10c-10000", ["stack", "10", "1", "10000", "0"]),
    generated(
        "reading the file only",
        "kv:parse",
        "C-kv-10c-100k-100000",
        ["kv", "10", "100", "100000", "0"],
    ),
];
