#!/usr/bin/env bash
# write.sh STRATA OUT: uses the program STRATA to write the fixtures beside this script into the new directory OUT.
set -eu
strata=$1 out=$2
mkdir "$out"
url=http://127.0.0.1:7801
start() { # server, more arguments
  id=$1; shift
  "$strata" serve --id "$id" --data "$out/$name$id" --client-listen 127.0.0.1:780$id --peer-listen 127.0.0.1:781$id \
    --peers "$peers" --checkpoint-entries 0 --log-retention discard --log-archive archive "$@" 2>> "$out/$name.stderr" &
}
ready() { until curl -sf -o /dev/null -d '{"op":"put","key":"ready","value":"yes"}' $1/v1/kv; do sleep 0.1; done; }
kv() { curl -sf -o /dev/null -d "$1" $url/v1/kv; }
checkpoint() {
  before=$(curl -s $url/status | grep -o '"written":[0-9]*')
  curl -sf -o /dev/null -X POST $url/admin/checkpoint
  while [ "$(curl -s $url/status | grep -o '"written":[0-9]*')" = "$before" ]; do sleep 0.05; done
}
fill() { for n in $(seq 10 59); do kv "{\"op\":\"put\",\"key\":\"k$n\",\"value\":\"$n$(printf '%0300d' 0)\"}"; done; }

# One server: a full checkpoint, increments, archived segments, and a log that continues after them.
name=alone peers=1=127.0.0.1:7811
start 1; ready $url
fill; checkpoint
kv '{"op":"put","key":"k10","value":"changed"}'; checkpoint
kill %%; wait
start 1; ready $url
kv '{"op":"delete","key":"k11"}'; checkpoint
kv '{"op":"append","key":"list","value":"1 ","session":{"client":7,"sequence":1}}'
kv '{"op":"add","key":"sum","amount":41}'
kv '{"op":"txn","if":[{"key":"sum","at_least":40}],"steps":[{"op":"add","key":"sum","amount":1},{"op":"get","key":"k13"}]}'
kill -9 %%; wait || true

# Three servers. The third starts after the others have compacted their logs, and receives a snapshot.
name=three peers=1=127.0.0.1:7811,2=127.0.0.1:7812,3=127.0.0.1:7813
start 1; one=$!; start 2; two=$!; ready $url
for n in 1 2 3 4 5; do kv "{\"op\":\"put\",\"key\":\"a$n\",\"value\":\"$n\"}"; done
for port in 7801 7802; do url=http://127.0.0.1:$port checkpoint; done
# Log segments are removed once a later one has been started.
kill $one; wait $one; start 1; one=$!
kill $two; wait $two; start 2; two=$!; ready $url
url=http://127.0.0.1:7801 checkpoint; url=http://127.0.0.1:7802 checkpoint
start 3; three=$!; ready http://127.0.0.1:7803
kv '{"op":"put","key":"last","value":"kept"}'
until [ "$(curl -s http://127.0.0.1:7803/status | grep -o '"applied":[0-9]*')" = "$(curl -s $url/status | grep -o '"applied":[0-9]*')" ]; do sleep 0.1; done
kill -9 $one $two $three; wait || true
