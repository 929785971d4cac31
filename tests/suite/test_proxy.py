"""The proxy between nodes counts their messages, limits their rate, and delivers delayed bytes in order."""

import socket
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial

import pytest

from tests.support.listeners import HOST
from tests.support.ports import free_ports, is_listening
from tests.tools.chaos.network import Network
from tests.tools.chaos.proxy import FrameCounter

SIZES = (0, 1, 300, 0, 70_000, 5)
FRAMES = b"".join(size.to_bytes(4, "big") + b"\xff" * size for size in SIZES)


@pytest.mark.parametrize("chunk_bytes", [1, 3, 7, 1_000, len(FRAMES)])
def test_frames_are_counted_across_chunks(chunk_bytes):
    counter = FrameCounter()
    chunks = (FRAMES[start : start + chunk_bytes] for start in range(0, len(FRAMES), chunk_bytes))
    assert sum(map(counter.count, chunks)) == len(SIZES)


@pytest.mark.extended(reason="runs the proxy process of the chaos tool")
def test_a_delayed_link_delivers_and_counts_everything_before_it_closes():
    with ExitStack() as stack:
        listener = stack.enter_context(socket.create_server((HOST, 0)))
        listener.settimeout(60)
        ports = dict.fromkeys(("kafka", "pinned", "raft"), listener.getsockname()[1])
        network = Network({1: ports, 2: ports})
        stack.callback(network.stop)
        network.delay(1, 2, 50)
        _, peer = network.peers(1, {1: "", 2: ""})
        with socket.create_connection((HOST, int(peer["raft"].rpartition(":")[2])), timeout=60) as sender:
            sender.sendall(FRAMES)
        receiver = stack.enter_context(listener.accept()[0])
        receiver.settimeout(60)
        assert b"".join(iter(lambda: receiver.recv(1 << 16), b"")) == FRAMES
        assert network.peer_traffic() == (len(SIZES), len(FRAMES))


@pytest.mark.extended(reason="runs the proxy process of the chaos tool")
def test_a_link_refuses_connections_until_it_is_opened_again():
    with ExitStack() as stack:
        network = Network({1: dict(zip(("kafka", "pinned", "raft"), free_ports(3), strict=True))})
        stack.callback(network.stop)
        for is_refused in (True, False):
            network.refuse_clients(1, is_refused=is_refused)
            assert is_listening(network.kafka_port(1)) == is_listening(network.pinned_port(1)) != is_refused


@pytest.mark.extended(reason="runs the proxy process of the chaos tool")
def test_the_connections_of_a_limited_link_share_its_rate():
    connections, bytes_per_second = 4, 4 * len(FRAMES)
    with ExitStack() as stack:
        listener = stack.enter_context(socket.create_server((HOST, 0)))
        listener.settimeout(60)
        ports = dict.fromkeys(("kafka", "pinned", "raft"), listener.getsockname()[1])
        network = Network({1: ports, 2: ports})
        stack.callback(network.stop)
        network.limit(1, 2, bytes_per_second)
        _, peer = network.peers(1, {1: "", 2: ""})

        def send(_):
            with socket.create_connection((HOST, int(peer["raft"].rpartition(":")[2])), timeout=60) as sender:
                sender.sendall(FRAMES)

        began = time.monotonic()
        sends = stack.enter_context(ThreadPoolExecutor(connections)).map(send, range(connections))
        for _ in range(connections):
            with listener.accept()[0] as receiver:
                receiver.settimeout(60)
                assert b"".join(iter(partial(receiver.recv, 1 << 16), b"")) == FRAMES
        assert len(list(sends)) == connections
        # A busy machine can only lengthen this time.
        assert time.monotonic() - began > 0.9 * connections * len(FRAMES) / bytes_per_second


@pytest.mark.extended(reason="runs the proxy process of the chaos tool")
def test_an_overtaken_request_arrives_after_its_client_has_lost_the_connection():
    other, late = (b"\0\0\0\2" + api.to_bytes(2) for api in (3, 26))
    with ExitStack() as stack:
        listener = stack.enter_context(socket.create_server((HOST, 0)))
        listener.settimeout(60)
        port = listener.getsockname()[1]
        network = Network({1: {"kafka": port, "pinned": free_ports(1)[0]}}, in_process=True)
        stack.callback(network.stop)
        network.overtake(1, 26, 0.1)
        client = stack.enter_context(socket.create_connection((HOST, network.kafka_port(1)), timeout=60))
        node = stack.enter_context(listener.accept()[0])
        node.settimeout(60)
        client.sendall(other)
        assert node.recv(100) == other
        node.sendall(HOST.encode() + port.to_bytes(4))
        assert client.recv(100) == HOST.encode() + network.kafka_port(1).to_bytes(4), "the proxy advertises itself"
        client.sendall(late)
        with pytest.raises(ConnectionResetError):
            client.recv(100)
        assert b"".join(iter(lambda: node.recv(100), b"")) == late
