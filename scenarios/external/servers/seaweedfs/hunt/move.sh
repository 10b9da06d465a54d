# Moves a random volume to the server $1.
set -e
command=$(curl -sf -m 2 m1:9333/vol/status | jq -r --arg me "$1:8080" '.Volumes.DataCenters[][] | [.[$me][]?.Id] as $mine
  | to_entries[] | "volume.move -source \(.key) -target \($me) -volumeId \(([.value[]?.Id] - $mine)[])"' | shuf -n 1)
test -n "$command"
log=$(printf 'lock\n%s\nunlock\n' "$command" | timeout 20 weed shell -master m1:9333 2>&1)
echo "$log"
echo "$log" | grep -q "moved volume"
