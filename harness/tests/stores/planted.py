"""A store of one server whose start takes 100 ms + 0.2 ms for each entry in its log + 0.3 ms for each key, give or take 10 ms.

Arguments: address, data folder, entries between two checkpoints, and a setting that changes nothing. It speaks Redis' protocol.
"""
import asyncio, json, random, sys, time

address, data, every = sys.argv[1], sys.argv[2], int(sys.argv[3])
began = time.monotonic()
log = open(f"{data}/log", "a+", buffering=1)
log.seek(0)
entries = [json.loads(line) for line in log if line.endswith("\n")]
state = dict(entries)
ms = 100 + 0.2 * (len(entries) % every) + 0.3 * len(state) + random.gauss(0, 10)
time.sleep(max(0, began + ms / 1000 - time.monotonic()))


def answer(command, key, *values):
    if command == "GET":
        return f"${len(state[key])}\r\n{state[key]}" if key in state else "$-1"
    if command == "CAS" and state.get(key) != values[0]:
        return ":0"
    if command == "UPKEEP":
        with open(key, "a") as told:
            print(*values, file=told)
        return ":42"
    # Nobody reads the long values.
    state[key] = values[-1][:32]
    print(json.dumps([key, state[key]]), file=log)
    return ":1"


async def serve(reader, writer):
    while head := await reader.readline():
        lines = [await reader.readline() for _ in range(2 * int(head[1:]))]
        writer.write(f"{answer(*(line.decode().strip() for line in lines[1::2]))}\r\n".encode())
    writer.close()


async def main():
    await (await asyncio.start_server(serve, address, 7379)).serve_forever()


asyncio.run(main())
