# A store in the files of its node. What $BROKEN names fails once the node has restarted.
is_broken() { [ "$BROKEN" = "$1" ] && [ -e restarted ]; }
is_busy() { [ -s busy-until ] && [ "$(date +%s)" -lt "$(cat busy-until)" ]; }

case $1 in
serve)
    [ -e started ] && : >restarted
    : >started
    is_broken slowly && echo $(($(date +%s) + 90)) >busy-until
    echo serving
    exec sleep 9999
    ;;
compact)
    is_broken compact && echo "the lock file exists" >&2 && exit 1
    sleep 0.1
    echo compacted
    ;;
reindex)
    # Lists fail for the next 40 s.
    echo $(($(date +%s) + 40)) >busy-until
    ;;
adapt)
    while read -r line; do
        key=${line#*\"key\":} value=${line#*\"value\":}
        file=key${key%%[,\}]*}
        case $line in
        *put*) echo "${value%%[,\}]*}" >>"$file" && echo "${ACK:-{\}}" ;;
        *get*)
            last=null
            [ -e "$file" ] && while read -r value; do last=$value; done <"$file"
            echo "{\"output\":$last}"
            ;;
        *lease*) echo >>leases && [ "$(wc -l <leases)" -le 12 ] && echo '{}' || echo '{"error":"none left"}' ;;
        *) { is_broken list || is_busy; } && echo '{"error":"no index"}' || echo '{}' ;;
        esac
    done
    ;;
esac
