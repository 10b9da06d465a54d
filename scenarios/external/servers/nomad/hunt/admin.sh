# Usage: admin.sh ACTION [ADDRESS [NAME]]
set -e
api() { curl -sS --fail-with-body -m 3 -X "$1" "http://localhost:4646/v1/$2"; }
peer() { servers=$(api GET operator/raft/configuration) && echo "$servers" | jq -r ".Servers[] | select(.Address == \"$1:4647\").$2"; }
barrier() { api DELETE var/barrier; }
case $1 in
rekey) api PUT "operator/keyring/rotate?full=true" ;;
gc) api PUT system/gc ;;
lead) api PUT "operator/raft/transfer-leadership?address=$2:4647" ;;
state) api GET "vars?stale" ;;
leave)
  api PUT "agent/force-leave?node=$3.global"
  api DELETE "operator/raft/peer?id=$(peer "$2" ID)" || true
  barrier
  id=$(peer "$2" ID)
  test -z "$id" ;;
join)
  api PUT "agent/join?address=$2"
  sleep 1
  test "$(peer "$2" Voter)" = true
  barrier ;;
esac
