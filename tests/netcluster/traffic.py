"""For netcluster_test: processes of an mpirun that send to rank 0, which prints what comes.

    traffic.py MEGABYTES SENDER...     ranks that send so much each, all at the same time
    traffic.py REACH HOSTS             every rank prints which of the hosts 0, 1, ... answer it
    traffic.py COMPUTE SECONDS         every rank prints which part of the time it has computed
    traffic.py BUSY TOKEN              rank 0 prints its network namespace; all stay until the end
"""

import os
import select
import socket
import sys
import time

RANK = int(os.environ["OMPI_COMM_WORLD_RANK"])
PORT = 5000  # the namespace has no other user


def receive(listener, senders, size):
    connections = [listener.accept()[0] for _ in range(senders)]
    for connection in connections:
        connection.sendall(b"!")
    begin = time.monotonic()
    left = dict.fromkeys(connections, size)
    while left:
        for connection in select.select(left, [], [])[0]:
            left[connection] -= len(connection.recv(1 << 16))
            if left[connection] == 0:
                del left[connection]
    print("seconds %.6f" % (time.monotonic() - begin))


def send(size):
    while True:
        try:
            connection = socket.create_connection(("host0", PORT))
            break
        except ConnectionRefusedError:
            time.sleep(0.01)
    connection.recv(1)
    connection.sendall(bytes(size))
    connection.recv(1)  # The bytes may only be queued so far. Rank 0 closes when it has them all.


def reaches(host):
    try:
        socket.create_connection(("host%d" % host, PORT), timeout=1).close()
    except ConnectionRefusedError:
        return True  # the host has answered that nobody listens there
    except OSError:
        return False
    return True


def computing_share(seconds):
    began, computed = time.monotonic(), time.process_time()
    while time.monotonic() < began + seconds:
        pass
    return (time.process_time() - computed) / (time.monotonic() - began)


def main():
    if sys.argv[1] == "REACH":
        answer = [str(host) for host in range(int(sys.argv[2])) if reaches(host)]
        return print("host %d reaches %s" % (RANK, ",".join(answer)), flush=True)
    if sys.argv[1] == "COMPUTE":
        return print("rank %d: %.3f" % (RANK, computing_share(float(sys.argv[2]))), flush=True)
    if sys.argv[1] == "BUSY":
        if RANK == 0:
            print(os.readlink("/proc/self/ns/net"), flush=True)
        time.sleep(600)
    size = int(float(sys.argv[1]) * 1e6)
    senders = [int(word) for word in sys.argv[2:]]
    if RANK == 0:
        receive(socket.create_server(("", PORT)), len(senders), size)
    elif RANK in senders:
        send(size)


main()
