"""Clients whose answers take 0.4 s. They need the file that forming the cluster has put into the shared folder."""
import json
import sys
import threading

held, lock = {}, threading.Lock()


def answer(request):
    with lock, open(sys.argv[1] + "/formed/slow.yaml"):
        if request["f"] == "write":
            held[request["key"]] = request["value"]
            with open(sys.argv[1] + "/formed/unsynced", "a") as unsynced:
                print(request["value"], file=unsynced)
            print(f"{threading.active_count() - 1} requests in flight", file=sys.stderr, flush=True)
        value = {"leader": request["value"][0]} if request["f"] == "who-leads" else held.get(request["key"])
        print(json.dumps({"id": request["id"], "type": "ok", "value": value}), flush=True)


for line in sys.stdin:
    threading.Timer(0.4, answer, [json.loads(line)]).start()
