"""A store of lists whose log has one object for each append. Argument: a mistake.

A writer that finds its slot taken reads it, and tries the next one. The mistakes:
  retries-blindly  does not recognize its own entry there, after a response was lost
  overwrites       writes without a condition, so a zombie replaces its successor's entry
  ignores-errors   acknowledges an append whose upload got an error
"""

import http.client
import json
import os
import sys
from contextlib import suppress

mistake, log = sys.argv[1], []
connection = http.client.HTTPConnection(os.environ["AWS_ENDPOINT_URL"].removeprefix("http://"))


def next_slot(method, body=None, **headers):
    headers["Authorization"] = f"AWS {os.environ['AWS_ACCESS_KEY_ID']}:"
    while True:
        connection.request(method, f"/{os.environ['AWS_BUCKET']}/log/{len(log)}", body, headers)
        response = connection.getresponse()
        content = response.read()
        if response.status == 500 and body and mistake == "ignores-errors":
            raise InterruptedError
        if response.status in (200, 404, 412):
            return content if response.status == 200 else None


def catch_up():
    while entry := next_slot("GET"):
        log.append(json.loads(entry))


def append(entry):
    condition = {} if mistake == "overwrites" else {"If-None-Match": "*"}
    while next_slot("PUT", json.dumps(entry).encode(), **condition) is None:
        catch_up()
        if entry in log and mistake != "retries-blindly":
            return
    log.append(entry)


for line in sys.stdin:
    request = json.loads(line)
    catch_up()
    if request["f"] == "append":
        with suppress(InterruptedError):
            append([request["key"], request["value"], request["id"]])
    elements = [element for key, element, _ in log if key == request["key"]]
    print(json.dumps({"id": request["id"], "type": "ok", "value": elements}), flush=True)
