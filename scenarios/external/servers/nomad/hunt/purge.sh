# Without the simulator or faults: registers and purges a job until the server panics.
# Run it in a network namespace with only loopback.
cd "$(mktemp -d)" || exit
cat > server.hcl <<END
data_dir = "$PWD/data"
disable_update_check = true
advertise { http = "127.0.0.1", rpc = "127.0.0.1", serf = "127.0.0.1" }
server { enabled = true, bootstrap_expect = 1 }
END
nomad agent -config server.hcl > log 2>&1 &
trap "kill $! 2> /dev/null" EXIT
sleep 10
job='{"Job":{"ID":"web","TaskGroups":[{"Name":"g","Tasks":[{"Name":"t","Driver":"exec"}]}]}}'
for round in $(seq 300); do
  curl -s -X PUT -d "$job" 127.0.0.1:4646/v1/jobs --next -s -X DELETE "127.0.0.1:4646/v1/job/web?purge=true" > /dev/null || break
done
echo "$round rounds"
grep -A 6 ^panic log
