"""One stage of a GPipe that sleeps in place of computing, for slow_start_proof.

Like DT-FM's runtime on one NCCL communicator, it receives, computes and sends in turn, and has one
TCP connection for each direction. The first stage prints the milliseconds of each step.
"""

import signal
import socket
import sys
import time

PORT = 7000


def connect(own: int, other: int) -> socket.socket:
    while True:
        try:
            connection = socket.create_connection((f"host{other}", PORT))
        except ConnectionRefusedError:
            time.sleep(0.05)
            continue
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection.sendall(bytes([own]))
        return connection


def main() -> None:
    stage, stages, steps, micro_batches, size, forward_ms, backward_ms = map(int, sys.argv[1:])
    server = socket.create_server(("", PORT))
    neighbours = [other for other in (stage - 1, stage + 1) if 0 <= other < stages]
    outgoing = {other: connect(stage, other) for other in neighbours}
    accepted = [server.accept()[0] for _ in neighbours]
    incoming = {connection.recv(1)[0]: connection for connection in accepted}
    message = bytearray(size)
    for _ in range(steps):
        begin = time.monotonic()
        for direction, ms in (1, forward_ms), (-1, backward_ms):
            for _ in range(micro_batches):
                if stage - direction in incoming:
                    incoming[stage - direction].recv_into(message, size, socket.MSG_WAITALL)
                time.sleep(ms / 1e3)
                if stage + direction in outgoing:
                    outgoing[stage + direction].sendall(message)
        if stage == 0:
            print(1e3 * (time.monotonic() - begin), flush=True)
    if stage > 0:
        signal.pause()  # Its last messages are still on their way.


if __name__ == "__main__":
    main()
