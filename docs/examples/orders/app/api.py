"""Stores orders, and hands the unpaid ones to the worker."""
import sqlite3
from web import serve

db = sqlite3.connect("/data/orders.db", isolation_level=None)
db.execute("PRAGMA synchronous = EXTRA")
db.execute("CREATE TABLE IF NOT EXISTS orders (id TEXT PRIMARY KEY, paid INTEGER)")


def handle(method, path, body):
    match method, path:
        case "PUT", ["orders", order]:
            db.execute("INSERT OR IGNORE INTO orders VALUES (?, 0)", [order])
            print("accepted", order)
        case "PUT", ["paid", order]:
            db.execute("UPDATE orders SET paid = 1 WHERE id = ?", [order])
        case "GET", ["unpaid"]:
            return [order for (order,) in db.execute("SELECT id FROM orders WHERE NOT paid")]


serve(8000, handle)
