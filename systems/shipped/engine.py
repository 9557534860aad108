"""Serves shakedown's client protocol from an embedded storage engine. Each request is one transaction.

This program starts after every crash, so it imports as little as it can.
"""

from __future__ import annotations

import json
import os
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

LIST_KEYS = range(1 << 40, 1 << 44)
THREADS = 16


class Refused(Exception):
    """The request has changed nothing."""


class Engine:
    """Registers and lists. Each element of a list is a record of its own, so that no append hides the loss of an earlier one."""

    is_thread_safe = False

    def get(self, key: int) -> str | None:
        raise NotImplementedError

    def elements(self, key: int) -> list[int]:
        raise NotImplementedError

    def commit(self, writes: dict[int, str], appends: list[tuple[int, int]]) -> None:
        raise NotImplementedError

    def procedures(self) -> dict[str, Callable[..., object]]:
        """Returns what a description can call with `client: [NAME, ...]`."""
        raise NotImplementedError


def transact(engine: Engine, steps: list[list[Any]]) -> list[list[Any]]:
    writes: dict[int, str] = {}
    appends: list[tuple[int, int]] = []
    for step in steps:
        kind, key, value = step
        if kind == "w":
            writes[key] = str(value)
        elif kind == "append":
            appends.append((key, value))
        elif key in LIST_KEYS:
            step[2] = engine.elements(key) + [element for other, element in appends if other == key]
        else:
            step[2] = writes[key] if key in writes else engine.get(key)
    if writes or appends:
        engine.commit(writes, appends)
    return steps


def perform(engine: Engine, f: str, key: int, value: Any) -> object:
    if f == "read":
        return engine.get(key)
    if f == "list":
        return engine.elements(key)
    if f == "txn":
        return transact(engine, value)
    if f == "write":
        engine.commit({key: str(value)}, [])
    elif f == "append":
        engine.commit({}, [(key, value)])
    elif f == "cas":
        if engine.get(key) != (None if value[0] is None else str(value[0])):
            raise Refused("cas-mismatch")
        engine.commit({key: str(value[1])}, [])
    elif f in engine.procedures():
        return engine.procedures()[f](*value)
    else:
        raise Refused(f"unsupported: {f}")
    return None


def stop(message: str) -> None:
    """Exits without closing the engine, which would write more."""
    print(f"error: {message}", file=sys.stderr, flush=True)
    os._exit(1)


def respond(response: dict[str, object]) -> None:
    # One write, so that the responses of several threads do not mix.
    sys.stdout.buffer.write(json.dumps(response).encode() + b"\n")
    sys.stdout.buffer.flush()


def serve_in_threads(serve_one: Callable[[dict[str, Any]], None]) -> None:
    """Serves the requests side by side. Each waits only for those that share a key with it."""
    import queue
    import threading
    import traceback
    from contextlib import ExitStack

    locks: dict[int, threading.Lock] = {}
    lines: queue.SimpleQueue[str] = queue.SimpleQueue()

    def serve_locked(request: Any) -> None:
        keys = {key for _, key, _ in request["value"]} if request["f"] == "txn" else {request.get("key")} - {None}
        with ExitStack() as held:
            for key in sorted(keys):
                held.enter_context(locks.setdefault(key, threading.Lock()))
            serve_one(request)

    def work() -> None:
        while True:
            serve_locked(json.loads(lines.get()))

    threading.excepthook = lambda _: stop(traceback.format_exc())
    for _ in range(THREADS):
        threading.Thread(target=work, daemon=True).start()
    for line in sys.stdin:
        lines.put(line)


def serve(open_engine: Callable[[], Engine], errors: tuple[type[Exception], ...], send: Callable[[dict[str, object]], None] = respond) -> None:
    """Responds until the input ends. The variable ON_ERROR decides whether one of `errors` ends the program."""
    try:
        engine = open_engine()
    except errors as error:
        return stop(f"cannot open the store: {error}")

    def serve_one(request: Any) -> None:
        try:
            response = {"type": "ok", "value": perform(engine, request["f"], request.get("key"), request["value"])}
        except Refused as error:
            response = {"type": "fail", "error": str(error)}
        except errors as error:
            if os.environ.get("ON_ERROR") != "continue":
                stop(f"{request['f']} failed: {error}")
            response = {"type": "info", "error": f"engine: {error}"}
        send({"id": request["id"], **response})

    if engine.is_thread_safe:
        return serve_in_threads(serve_one)
    for line in sys.stdin:
        serve_one(json.loads(line))
    return None
