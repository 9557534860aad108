#!/usr/bin/env bash
# write-archive.sh STRATA OUT: writes an archive with a merged log object and a named restore point into the new directory OUT.
set -eu
strata=$1 out=$2
mkdir "$out"
data=$(mktemp -d)
url=http://127.0.0.1:7801
start() { # interval of archived checkpoints
  "$strata" serve --id 1 --data "$data" --client-listen 127.0.0.1:7801 --peer-listen 127.0.0.1:7811 --peers 1=127.0.0.1:7811 \
    --archive "$out" --archive-every 1ms --archive-checkpoint-every "$1" &
  until curl -s $url/status | grep -q '"state":"archiving"'; do sleep 0.1; done
}
append() { # Waits until the write is archived, so that each write becomes one log object.
  index=$(curl -sf -d "{\"op\":\"append\",\"key\":\"list\",\"value\":\"$1 \"}" $url/v1/kv | grep -o '"index":[0-9]*')
  curl -sf -o /dev/null -d "{$index}" $url/admin/durable
}
trap 'kill $(jobs -p) 2> /dev/null || true; rm -r "$data"' EXIT

# A checkpoint merges 256 log objects if 256 newer ones follow them.
start 1h
for n in $(seq 1 512); do
  append "$n"
  if [ "$n" = 100 ]; then point=${index#*:}; fi
done
kill %%; wait
start 1s
until compgen -G "$out/*/shard-0000/joined/*/*" > /dev/null; do sleep 0.1; done
append 513
kill %%; wait
"$strata" archive keep "$out" after-100 --cluster newest --to "$point"
