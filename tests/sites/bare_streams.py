"""Exchanges bytes between host0 and host1 over plain TCP, and prints the median step's Mbit/s.

Both hosts run `bare_streams.py STREAMS BYTES STEPS`.
"""

import socket
import statistics
import sys
import time
from concurrent.futures import ThreadPoolExecutor

ADDRESS = ("host0", 5000)


def connect() -> socket.socket:
    while True:
        try:
            return socket.create_connection(ADDRESS)
        except ConnectionRefusedError:
            time.sleep(0.05)


def main(streams: int, size: int, steps: int) -> None:
    if socket.gethostname() == ADDRESS[0]:
        listener = socket.create_server(ADDRESS)
        links = [listener.accept()[0] for _ in range(streams)]
    else:
        links = [connect() for _ in range(streams)]
    stripe = bytes(size // streams)
    seconds = []
    with ThreadPoolExecutor(2 * streams) as pool:
        for _ in range(steps):
            began = time.monotonic()
            sent = [pool.submit(link.sendall, stripe) for link in links]
            received = [pool.submit(link.recv, len(stripe), socket.MSG_WAITALL) for link in links]
            assert all(len(each.result()) == len(stripe) for each in received)
            for each in sent:
                each.result()
            seconds.append(time.monotonic() - began)
    print(8e-6 * size / statistics.median(seconds))


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
