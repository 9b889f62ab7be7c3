#!/bin/bash
# Trains one swarm as a job array. Each task is a peer that Slurm starts, preempts and requeues on its own.
#
#   sbatch [--array=0-7] [--gpus=1] murmur.sbatch <shared directory> [run.yaml] [options of `murmur start`]
#
# Submit the same line again to resume, or with --array=2 to retry one task. MURMUR names the program if `murmur` is not
# on the PATH.
# A task that fails is not requeued. Leave 38 (a question) and 39 (a lost site) out of the cluster's RequeueExit.
#
#SBATCH --job-name=murmur
#SBATCH --array=0-3
#SBATCH --cpus-per-task=4
#SBATCH --requeue
#SBATCH --open-mode=append
set -euo pipefail

shared=${1:?Expected a directory that all nodes share}
shift
port=$((20000 + SLURM_JOB_ID % 10000)) # each task has a job id of its own, so several fit on one node
mkdir -p "$shared/addresses"

refuse() { echo "murmur.sbatch: $1" >&2; exit 2; }

# Slurm describes only this submission, in which a retried task is the first of one. So the directory keeps the run's
# lowest and highest index. Tasks write that file before their address, and so the addresses are counted first.
low=$SLURM_ARRAY_TASK_MIN high=$SLURM_ARRAY_TASK_MAX
started=$(find "$shared/addresses" -type f | wc -l)
first=$low last=$((low + started - 1))
if [ -f "$shared/array" ]; then IFS=- read -r first last < "$shared/array" || true; fi
[[ "$first $last" =~ ^[0-9]+\ -?[0-9]+$ ]] || refuse "$shared/array must hold the run's indices, such as 0-7"
if ((low == first && high >= last && SLURM_ARRAY_TASK_COUNT == high - low + 1)); then
  # The whole array, which may have grown. All of its tasks write the same.
  last=$high
  record=$(mktemp "$shared/.array-XXXXXX")
  echo "$first-$last" > "$record"
  mv -f "$record" "$shared/array"
elif [ ! -f "$shared/array" ]; then
  refuse "Submit the run's whole array, without gaps, or write its indices, such as 0-7, into $shared/array"
elif ((low < first || high > last)); then
  refuse "The run in $shared has the tasks $first-$last: retry some of these, or submit a longer array from $first"
fi
rank=$((SLURM_ARRAY_TASK_ID - first))
tasks=$((last - first + 1))

if [ -z "${MURMUR_RUN_KEY:-}${MURMUR_RUN_KEY_FILE:-}" ]; then
  export MURMUR_RUN_KEY_FILE=$shared/swarm.key
  # The first task's key wins: a link is atomic, also on NFS, and never replaces a file.
  key=$(mktemp "$shared/.key-XXXXXX")
  head -c 32 /dev/urandom | base64 > "$key"
  ln "$key" "$MURMUR_RUN_KEY_FILE" 2> /dev/null ||
    (umask 077; set -o noclobber; cat "$key" > "$MURMUR_RUN_KEY_FILE") 2> /dev/null || true # without hard links
  rm "$key"
fi

# Every task writes before it reads, so of any two at least one finds the other.
echo "$(hostname):$port" > "$shared/addresses/$rank"
others=$(find "$shared/addresses" -type f ! -name "$rank" -exec cat {} +)

# A task must not hold its node for ever, waiting for others that have finished or are still queued.
waiting=(--wait-timeout 1h)
if [ "$tasks" = 1 ]; then waiting+=(--wait-for 1); fi

# With exec, Slurm's SIGTERM reaches the peer once, and it writes a checkpoint.
exec "${MURMUR:-murmur}" start "${waiting[@]}" "$@" \
  --directory "$shared/task$rank" --name "task$rank" \
  --set "data.partitions=$tasks" --partition "$rank" \
  --listen "0.0.0.0:$port" --bootstrap "$others" --no-mdns \
  --threads "${SLURM_CPUS_PER_TASK:-1}" --fail-on-interrupt
