# Changes jobs, which stay pending because there are no workers, or prints the local copy of their state.
set -e
api() { curl -sS --fail-with-body -m 3 -X "$1" "http://localhost:4646/v1/$2" -d "$3" > /dev/null; }
count=$(shuf -i 1-4 -n 1)
groups='"TaskGroups":[{"Name":"g","Count":'$count',"Tasks":[{"Name":"t","Driver":"exec"}]}]'
case $1 in
run) api PUT jobs '{"Job":{"ID":"web",'"$groups}}" ;;
scale) api PUT job/web/scale '{"Target":{"Group":"g"},"Count":'"$count}" ;;
stop) api DELETE "job/$(shuf -e web batch -n 1)?purge=$((count % 2))" ;;
dispatch)
  api PUT jobs '{"Job":{"ID":"batch","Type":"batch","ParameterizedJob":{},'"$groups}}"
  api PUT job/batch/dispatch '{}' ;;
state) curl -sSf -m 3 "localhost:4646/v1/{vars,jobs,operator/keyring/keys,evaluations,deployments}?stale&pretty" ;;
esac
