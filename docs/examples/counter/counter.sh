# Counts in a file. The bug: the file is empty while the next number is being computed.
n=0
if [ -e count ]; then
  read n <count || { echo "fatal: the count is gone" >&2; exit 1; }
fi
echo counting
while :; do
  n=$((n + 1))
  { sleep 1; echo $n; } >count
  sleep 60
done
