"""A library on S3 as a store: it reads requests from standard input and writes responses, one JSON object per line.

Replace `Store` with calls of your library. As written, it keeps a log of numbered objects. Leave the SDK's retries on, but never repeat
a write yourself. Any exception ends the program, which shakedown then restarts.
"""

from __future__ import annotations

import json
import os
import sys
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen


class Failed(Exception):
    """The operation has not taken effect and never will, as after a conflict."""


class Store:
    def __init__(self, bucket: str) -> None:
        """Creates the data if the bucket is empty, and otherwise continues from what is there."""
        self.url = f"{os.environ['AWS_ENDPOINT_URL']}/{bucket}"
        self.entries: list[list[int]] = []
        self.catch_up()

    def append(self, key: int, element: int) -> None:
        self.catch_up()
        if self.request_next_object("PUT", json.dumps([key, element]).encode()) is None:
            raise Failed("conflict")

    def elements(self, key: int) -> list[int]:
        self.catch_up()
        return [element for other, element in self.entries if other == key]

    def catch_up(self) -> None:
        while entry := self.request_next_object("GET"):
            self.entries.append(json.loads(entry))

    def request_next_object(self, method: str, body: bytes | None = None) -> bytes | None:
        """Returns None if an object to read is missing, or one to write exists."""
        headers = {"Authorization": f"AWS4-HMAC-SHA256 Credential={os.environ['AWS_ACCESS_KEY_ID']}/"}
        if body:
            headers["If-None-Match"] = "*"
        try:
            with urlopen(Request(f"{self.url}/log/{len(self.entries):012}", body, headers, method=method)) as response:
                return bytes(response.read())
        except HTTPError as error:
            if error.code in (404, 412):
                return None
            raise


def perform(store: Store, request: dict[str, Any]) -> object:
    """Performs an operation that the description lists, or a step `client: [NAME, ...]`."""
    if request["f"] == "list":
        return store.elements(request["key"])
    if request["f"] == "append":
        store.append(request["key"], request["value"])
        return None
    raise Failed(f"unsupported: {request['f']}")


def main() -> None:
    store = Store(sys.argv[1])
    for request in map(json.loads, sys.stdin):
        try:
            response = {"type": "ok", "value": perform(store, request)}
        except Failed as error:
            response = {"type": "fail", "error": str(error)}
        print(json.dumps({"id": request["id"], **response}), flush=True)


if __name__ == "__main__":
    main()
