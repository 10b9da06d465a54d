# Usage: configure.sh ADDRESS LOG_ENTRIES
cat > server.hcl <<END
data_dir = "$PWD/data"
disable_update_check = true
telemetry { collection_interval = "1m" }
advertise { http = "$1", rpc = "$1", serf = "$1" }
autopilot { server_stabilization_time = "1s" }
server {
  enabled = true
  bootstrap_expect = 3
  raft_snapshot_threshold = $2
  raft_trailing_logs = $2
  raft_snapshot_interval = "2s"
  server_join { retry_join = ["db1", "db2", "db3"], retry_interval = "1s" }
}
END
# Nomad does not sync this file, and does not start if a power loss has emptied it.
mkdir -p data/server
printf %s "$(cat /proc/sys/kernel/random/uuid)" > data/server/node-id
