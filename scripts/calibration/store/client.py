"""The client program of the planted store."""

import json
import socket
import sys
from typing import Any, BinaryIO

COMMANDS = {"read": "GET", "write": "SET", "cas": "CAS", "append": "RPUSH", "list": "LRANGE"}


def read_response(stream: BinaryIO) -> Any:
    line = stream.readline().decode()
    kind, rest = line[:1], line[1:-2]
    if not line:
        raise ConnectionError("closed")
    if kind == "-":
        raise PermissionError(rest)
    if kind == "*":
        return [read_response(stream) for _ in range(int(rest))]
    if kind == "$":
        return None if rest == "-1" else stream.readline()[:-2].decode()
    return rest


def perform(request: dict[str, Any], connection: socket.socket) -> dict[str, Any]:
    value = request.get("value")
    arguments = [] if value is None else value if isinstance(value, list) else [value]
    words = ["LOCAL"] * bool(request.get("own")) + [COMMANDS[request["f"]], str(request["key"]), *map(str, arguments)]
    connection.settimeout(request["deadline_ms"] / 1e3)
    connection.sendall((f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)).encode())
    with connection.makefile("rb") as stream:
        try:
            response = read_response(stream)
        except PermissionError as refusal:
            return {"type": "fail", "error": str(refusal)}
    if request["f"] == "cas" and response == "0":
        return {"type": "fail", "error": "mismatch"}
    return {"type": "ok", "value": response}


def main() -> None:
    connection = None
    for line in sys.stdin:
        request = json.loads(line)
        if request.get("fresh"):
            connection = None
        try:
            if connection is None:
                host, port = request["address"].rsplit(":", 1)
                connection = socket.create_connection((host, int(port)), request["deadline_ms"] / 1e3)
            response = perform(request, connection)
        except OSError as error:
            response = {"type": "fail" if connection is None else "info", "error": str(error)}
            connection = None
        print(json.dumps({"id": request["id"], **response}), flush=True)


if __name__ == "__main__":
    main()
