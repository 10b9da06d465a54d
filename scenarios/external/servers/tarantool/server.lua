box.cfg{listen = 3301, wal_mode = "fsync"}
box.schema.space.create("kv", {if_not_exists = true}):create_index("key", {if_not_exists = true})
require("console").listen("0.0.0.0:3302")
