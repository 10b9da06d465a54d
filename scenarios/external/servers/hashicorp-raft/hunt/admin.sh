# Sends one request to the server on this node.
set -e
exec 3<>/dev/tcp/127.0.0.1/7000
echo "{\"op\":\"$1\",\"value\":\"$2\"}" >&3
read -r answer <&3
echo "$answer"
[[ $answer == {} || $answer == *output* ]]
