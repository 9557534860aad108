"""A client that is its own store of lists. Asked for another node than n3, it hides the end of each list."""
import json, sys

lists = {}
for line in sys.stdin:
    asked = json.loads(line)
    f, key, value = asked["f"], asked["key"], asked["value"]
    answer = {"id": asked["id"], "type": "ok"}
    if f == "append":
        lists.setdefault(key, []).append(value)
    elif f == "list":
        answer["value"] = lists.get(key, [])[: None if asked["node"] == "n3" else -1]
    else:
        print("not declared:", f, file=sys.stderr, flush=True)
    print(json.dumps(answer), flush=True)
