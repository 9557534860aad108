# Signals one helper of a server and waits for the signal to take effect. Prints "done" and the helper's pid. Arguments: the
# server's pid, the file that records the helper's starts, and KILL, STOP or CONT.
server=$1 starts=$2 signal=$3

below() {
    for child in $(cat /proc/"$1"/task/*/children 2>/dev/null); do
        echo "$child"
        below "$child"
    done
}
# Whether a thread of a process is in one of these states.
any_thread() { grep -qs "^State:.[$2]" /proc/"$1"/task/*/status; }
tries=0
wait_for() {
    [ $((tries += 1)) -le 200 ] || { echo "$1"; exit 1; }
    sleep 0.05
}
running() {
    for process in $(below "$keeper"); do
        # Between two starts, only the supervisor's sleep is running.
        [ "$(tr '\0' ' ' < /proc/"$process"/cmdline)" != "sleep 1 " ] && any_thread "$process" RSD && echo "$process"
    done 2>/dev/null
}

# The shell that keeps restarting the helper has that file as an argument.
for keeper in $(below "$server") ""; do
    grep -qszxF -- "$starts" /proc/"$keeper"/cmdline && break
done
[ "$keeper" ] || { echo "it is not among the processes of the server"; exit 1; }

[ "$signal" != CONT ] || kill -CONT $(below "$keeper") "$keeper" 2>/dev/null
until helper=$(running); [ "$helper" ]; do wait_for "it does not run"; done
if [ "$signal" != CONT ]; then
    kill -STOP "$keeper"
    # A line that is broken in two does not count as a failed start.
    [ "$signal" = STOP ] || echo >> "$starts"
    kill -"$signal" $(below "$keeper") 2>/dev/null
    for process in $helper; do
        while any_thread "$process" RSD; do wait_for "process $process still runs"; done
    done
fi
set -- $helper
echo "done $1"
