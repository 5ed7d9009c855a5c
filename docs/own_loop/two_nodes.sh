#!/bin/bash
# Runs a script as a job of two nodes that share a slow link, on one machine and without root.
#
#   bash two_nodes.sh 100mbit gpt.py --method=auto
#
# The nodes run in a network namespace of their own, whose loopback the kernel limits to that rate.
# The machine's own network does not change, and the script cannot reach it.
set -eu
PATH=$PATH:/usr/sbin:/sbin

fail() {
  echo "two_nodes.sh: $1" >&2
  exit 2
}

run_node() {
  local rank=$1 && shift
  # torch would warn that the namespace has no name server.
  GLOO_SOCKET_IFNAME=lo OMP_NUM_THREADS=1 TORCH_CPP_LOG_LEVEL=ERROR \
    torchrun --nnodes=2 --node_rank="$rank" --master_addr=127.0.0.1 "$@"
}

run_job() {
  local rate=$1 && shift
  set -e
  ip link set lo mtu 1500 up
  tc qdisc add dev lo root tbf rate "$rate" burst 32kb latency 200ms
  run_node 1 "$@" &
  run_node 0 "$@"
  wait $!
}

[ $# -ge 2 ] || fail 'usage: bash two_nodes.sh RATE SCRIPT [ARGUMENT...]'
[[ $1 =~ ^[1-9][0-9]*[kmg]bit$ ]] || fail "the rate must be like 100mbit or 1gbit, not $1"
for program in unshare ip tc torchrun; do
  command -v "$program" > /dev/null || fail "there is no program $program in PATH"
done
unshare --map-root-user --net ip link set lo up ||
  fail 'this system lets only root create a network namespace'

export -f run_job run_node
# With its own process IDs, the end of the first node also ends the second.
unshare --map-root-user --net --pid --fork --kill-child bash -c 'run_job "$@"' bash "$@"
echo "The job has taken $SECONDS s."
