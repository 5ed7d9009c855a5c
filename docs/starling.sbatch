#!/bin/bash
# Trains a config on a Slurm cluster:  sbatch starling.sbatch mine.textproto
#SBATCH --job-name=starling
#SBATCH --nodes=4
#SBATCH --ntasks-per-node=2
#SBATCH --time=01:00:00
#SBATCH --signal=USR1@120
#SBATCH --requeue
#SBATCH --open-mode=append
#SBATCH --output=%x-%j.log
set -eu

starling=${STARLING:-$(command -v ./starling || echo starling)}  # a clone's, or pip's
per_node=$SLURM_NTASKS_PER_NODE

# Every task is one worker. Whoever fails ends the job, instead of leaving the others to wait.
code=0
srun --mpi=pmix --kill-on-bad-exit=1 "$starling" train --config="$1" \
  --set workers=$((SLURM_JOB_NUM_NODES * per_node)) --set workers_per_node="$per_node" \
  --set backend.name=mpi --run_dir="runs/$SLURM_JOB_ID" --resume || code=$?

# 75: stopped by a signal, with a checkpoint. Queued again, the job goes on from there.
if [ "$code" = 75 ]; then scontrol requeue "$SLURM_JOB_ID"; fi
exit "$code"
