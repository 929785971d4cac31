"""The TCP proxy that forwards all traffic between nodes, and between clients and nodes.

It is a separate process so that it does not compete with the Python clients for the interpreter lock. Its argument
is a JSON list of links, each `[name, "host:port", own port]`. With the second argument `advertise`, it replaces the
addresses of the destinations in responses with its own. It prints one line when it listens.
It then reads one command per line and confirms each with one line:

- `{"shape": name, "direction": "forward" | "backward", "held": bool, "delay_ms": number}` sets the state of one
  direction. While it is held, its bytes wait, as TCP data does in a network that drops every packet. They are
  delivered when the hold ends.
- `{"limit": name, "bytes_per_second": number | null}` limits the forward direction. All connections of the link share
  that rate, and take turns.
- `{"reset": name}` resets every connection of the link. Bytes in transit are lost.
- `{"refuse": name, "is_refused": bool}` closes or opens the link's port, so that connections to it are refused.
- `{"overtake": name, "api": key | null, "seconds": number}` takes the link's next request with this API key, and resets
  the client's side of its connection. The node receives the request after `seconds`, and only then sees the close.
- `{"count": name}` returns `{"frames": number, "bytes": number}`, the totals of the link's forward direction.

A held link still accepts connections, so a connect succeeds but no response arrives.
"""

import asyncio
import contextlib
import json
import math
import socket
import struct
import sys
import time
from typing import Any

CHUNK_BYTES = 1 << 16
# The kernel would otherwise buffer megabytes, and hide a limited link from its sender for seconds.
RECEIVE_BUFFER_BYTES = 1 << 16
# On a limited link, a connection's turn lasts this long. The link can also catch up this much after a late timer.
TURN_SECONDS = 0.01
RESET_ON_CLOSE = struct.pack("ii", 1, 0)
FRAME_LENGTH = struct.Struct(">I")
# How long the connection of a late request stays open, so that the node reads the request before the close.
LINGER_SECONDS = 0.5


class OvertakenError(Exception):
    """Ends the relay of a connection whose `request` must arrive after `seconds`."""

    def __init__(self, request: bytes, seconds: float) -> None:
        self.request, self.seconds = request, seconds


class FrameCounter:
    """Finds the frames of one plaintext connection. Kafka and peer messages both start with their length."""

    def __init__(self) -> None:
        self._partial_length = b""
        self._remaining_bytes = 0

    def starts_request(self, chunk: bytes, api: int) -> bool:
        """Whether the next chunk begins with a request that has this API key."""
        return not (self._partial_length or self._remaining_bytes) and chunk[4:6] == api.to_bytes(2)

    def count(self, chunk: bytes) -> int:
        """Returns the number of frames whose length prefix ends in this chunk."""
        data, position, frames = self._partial_length + chunk, self._remaining_bytes, 0
        while position + FRAME_LENGTH.size <= len(data):
            position += FRAME_LENGTH.size + FRAME_LENGTH.unpack_from(data, position)[0]
            frames += 1
        self._partial_length, self._remaining_bytes = data[position:], max(0, position - len(data))
        return frames


class Direction:
    """One direction of a link: whether it forwards bytes, with what delay, and at what rate.

    Each chunk is delayed from its own arrival, as on a long cable, so a delay does not limit the throughput.
    """

    def __init__(self) -> None:
        self.delay_seconds = 0.0
        self.bytes_per_second: float | None = None
        self.frames = self.bytes = 0
        self.overtaken_api: int | None = None
        self.overtaken_seconds = 0.0
        self.replacements: dict[bytes, bytes] = {}
        self.corruptible = b""
        self._busy_until = 0.0
        self._is_open = asyncio.Event()
        self._is_open.set()

    def shape(self, held: bool, delay_ms: float) -> None:
        self.delay_seconds = delay_ms / 1000
        if held:
            self._is_open.clear()
        else:
            self._is_open.set()

    async def relay(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        in_transit: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue()
        delivery, counter = asyncio.create_task(self._deliver(in_transit, writer)), FrameCounter()
        try:
            while data := await reader.read(self._chunk_bytes()):
                if self.overtaken_api is not None and counter.starts_request(data, self.overtaken_api):
                    self.overtaken_api = None
                    await in_transit.join()
                    raise OvertakenError(data, self.overtaken_seconds)
                for old, new in self.replacements.items():
                    data = data.replace(old, new)
                if self.corruptible and self.corruptible in data:
                    position, self.corruptible = data.index(self.corruptible), b""
                    data = data[:position] + bytes([data[position] ^ 1]) + data[position + 1 :]
                await self._wait_for_capacity(len(data))
                in_transit.put_nowait((time.monotonic() + self.delay_seconds, data))
                self.frames += counter.count(data)
                self.bytes += len(data)
                # A hold or a slow receiver stops the reading, so the queue has at most the bytes of one delay.
                await self._is_open.wait()
                await writer.drain()
            await in_transit.join()
        finally:
            delivery.cancel()

    def _chunk_bytes(self) -> int:
        if self.bytes_per_second is None:
            return CHUNK_BYTES
        return min(CHUNK_BYTES, math.ceil(self.bytes_per_second * TURN_SECONDS))

    async def _wait_for_capacity(self, size: int) -> None:
        """Waits until a limited link has carried the earlier chunks of all its connections, and then `size` bytes."""
        if self.bytes_per_second is not None:
            now = time.monotonic()
            self._busy_until = max(self._busy_until, now - TURN_SECONDS) + size / self.bytes_per_second
            await asyncio.sleep(self._busy_until - now)

    async def _deliver(self, in_transit: asyncio.Queue[tuple[float, bytes]], writer: asyncio.StreamWriter) -> None:
        while True:
            due, data = await in_transit.get()
            if (remaining := due - time.monotonic()) > 0:
                await asyncio.sleep(remaining)
            await self._is_open.wait()
            if not writer.is_closing():
                writer.write(data)
            in_transit.task_done()


class Link:
    """A listening port that forwards to one destination, and its open connections."""

    def __init__(self, destination: str, own_port: int) -> None:
        self.port = own_port
        self._server: asyncio.Server | None = None
        host, _, port = destination.rpartition(":")
        self.destination = (host, int(port))
        self.forward, self.backward = Direction(), Direction()
        self._connections: set[asyncio.Task[None]] = set()

    async def listen(self) -> None:
        if self._server is None:
            self._server = await asyncio.start_server(self._accept, "127.0.0.1", self.port, limit=CHUNK_BYTES)
            self._server.sockets[0].setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BUFFER_BYTES)

    async def stop_listening(self) -> None:
        if self._server is not None:
            # asyncio never closes a connection that it has accepted but not set up when its server closes. The client
            # would wait for its own timeout, so the server stops accepting now, and closes after the pending setups.
            asyncio.get_running_loop().remove_reader(self._server.sockets[0].fileno())
            await asyncio.sleep(0)
            self._server.close()
            self._server = None

    def reset(self) -> None:
        for task in self._connections:
            task.cancel()

    async def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.current_task()
        assert task is not None
        self._connections.add(task)
        try:
            await self._relay_connection(reader, writer)
        except asyncio.CancelledError:
            reset_connection(writer)
        except OSError:
            writer.close()
        finally:
            self._connections.discard(task)

    async def _relay_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        upstream_reader, upstream_writer = await asyncio.open_connection(*self.destination, limit=CHUNK_BYTES)
        for end in (writer, upstream_writer):
            end.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        relays = [
            asyncio.create_task(self.forward.relay(reader, upstream_writer)),
            asyncio.create_task(self.backward.relay(upstream_reader, writer)),
        ]
        try:
            await asyncio.wait(relays, return_when=asyncio.FIRST_COMPLETED)
            if relays[0].done() and isinstance(late := relays[0].exception(), OvertakenError):
                relays[1].cancel()
                reset_connection(writer)
                await asyncio.sleep(late.seconds)
                upstream_writer.write(late.request)
                await asyncio.sleep(LINGER_SECONDS)
            upstream_writer.close()
            writer.close()
        except asyncio.CancelledError:
            reset_connection(upstream_writer)
            raise
        finally:
            for task in relays:
                task.cancel()
            await asyncio.gather(*relays, return_exceptions=True)


def reset_connection(writer: asyncio.StreamWriter) -> None:
    """Closes a connection with a TCP reset."""
    with contextlib.suppress(OSError):
        writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET_ON_CLOSE)
    writer.transport.abort()


async def execute_command(links: dict[str, Link], command: dict[str, Any]) -> dict[str, int]:
    if "count" in command:
        forward = links[command["count"]].forward
        return {"frames": forward.frames, "bytes": forward.bytes}
    if "reset" in command:
        links[command["reset"]].reset()
    elif "refuse" in command and command["is_refused"]:
        await links[command["refuse"]].stop_listening()
    elif "refuse" in command:
        await links[command["refuse"]].listen()
    elif "overtake" in command:
        forward = links[command["overtake"]].forward
        forward.overtaken_api, forward.overtaken_seconds = command["api"], command["seconds"]
    elif "corrupt" in command:
        links[command["corrupt"]].forward.corruptible = command["text"].encode()
    elif "limit" in command:
        links[command["limit"]].forward.bytes_per_second = command["bytes_per_second"]
    else:
        direction: Direction = getattr(links[command["shape"]], command["direction"])
        direction.shape(command["held"], command["delay_ms"])
    return {}


async def main() -> None:
    links = {name: Link(destination, port) for name, destination, port in json.loads(sys.argv[1])}
    for link in links.values():
        await link.listen()
    if sys.argv[2:] == ["advertise"]:
        own = {encode_address(*link.destination): encode_address("127.0.0.1", link.port) for link in links.values()}
        for link in links.values():
            link.backward.replacements = own
    print_json({})
    commands = asyncio.StreamReader()
    loop = asyncio.get_running_loop()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(commands), sys.stdin)
    while line := await commands.readline():
        print_json(await execute_command(links, json.loads(line)))


def encode_address(host: str, port: int) -> bytes:
    """Returns an address as it appears in Kafka's responses, after the length of the host."""
    return host.encode() + port.to_bytes(4)


def print_json(value: object) -> None:
    sys.stdout.write(json.dumps(value) + "\n")
    sys.stdout.flush()


if __name__ == "__main__":
    asyncio.run(main())
