"""Makes Kuzu 0.11.3 die of SIGSEGV, without the simulator. It needs `pip install kuzu==0.11.3`."""

import sys

import kuzu

STATEMENTS: list[str] = [
    "CREATE NODE TABLE Item(id INT64, val STRING, PRIMARY KEY(id))",
    "CREATE (:Item {id: 1, val: 'a'})",
    "CHECKPOINT",
    "ALTER TABLE Item ADD extra INT64 DEFAULT 7",
    "ALTER TABLE Item DROP extra",
    "ALTER TABLE Item ADD extra INT64 DEFAULT 7",
    "CREATE (:Item {id: 2, val: 'a'})",
    "CHECKPOINT",
]

connection = kuzu.Connection(kuzu.Database(sys.argv[1], buffer_pool_size=64 << 20, max_db_size=1 << 30))
for statement in STATEMENTS:
    print(statement, flush=True)
    connection.execute(statement)
