#!/usr/bin/env bash
# Runs deploy/slurm/murmur.sbatch on a real slurmctld and two slurmd, each on a test host. An urgent job preempts one task,
# which must resume from its last step. Needs root, Node 24 and Debian's slurm-wlm. Not part of CI.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
folder=$(mktemp -d)
export NET=slurm$$ SLURM_CONF=$folder/slurm.conf MURMUR=$root/bin/murmur.js
hosts() { bash "$root/test/support/hosts.sh" "$@"; }
trap 'status=$?; hosts down; [ $status = 0 ] || tail "$folder"/*.{log,out}; rm -rf "$folder"' EXIT
hosts up
cd "$folder"

on() { hosts on "$1" unshare --uts --mount sh -ec 'hostname "$0"; mount --bind hosts /etc/hosts; exec "$@"' "$@"; }
await() { until "$@" &> /dev/null; do ((SECONDS < 600)); sleep 1; done; }

printf '127.0.0.1 localhost\n198.51.100.1 boot\n198.51.100.11 u1\n198.51.100.12 u2\n' > hosts
cat > slurm.conf << CONF
ClusterName=test
SlurmctldHost=boot
AuthInfo=socket=$folder/munge,cred_expire=10
StateSaveLocation=$folder/state
SlurmdSpoolDir=$folder/spool-%n
SlurmctldPidFile=$folder/boot.pid
SlurmdPidFile=$folder/%n.pid
MailProg=/bin/true
ProctrackType=proctrack/linuxproc
SelectType=select/cons_tres
SchedulerParameters=sched_interval=2
PreemptType=preempt/partition_prio
PreemptMode=REQUEUE
NodeName=u[1-2] CPUs=1
PartitionName=normal Nodes=ALL Default=YES PriorityTier=1
PartitionName=urgent Nodes=ALL PriorityTier=2
CONF
echo CgroupPlugin=cgroup/v1 > cgroup.conf # unused, but autodetection fails on a host without cgroups
cat > run.yaml << RUN
model: {layers: 1, width: 32, heads: 2, context: 32}
batch: 4
steps: 8000
averaging: {every: 50}
RUN

mungekey --keyfile munge.key
on boot munged --foreground --force --key-file munge.key --socket "$folder/munge" --pid-file munge.pid --seed-file seed &> munge.log &
await test -S munge
on boot slurmctld -D &> boot.log &
for node in u1 u2; do on $node slurmd -D &> $node.log & done
await on boot sinfo

on boot sbatch --array=0-1 --cpus-per-task=1 --output=%a.out "$root/deploy/slurm/murmur.sbatch" shared run.yaml --linger 300 --json
await grep '"type":"exchange".*"outcome":"ok"' 1.out
on boot sbatch --partition=urgent --nodelist="$(cut -d: -f1 shared/addresses/1)" --wrap true
await on boot sh -c 'jobs=$(squeue --noheader) && [ -z "$jobs" ]'

grep 'has been requeued' boot.log
stopped=$(grep -m1 -oP '"type":"summary".*?"step":\K\d+' 1.out)
grep -o "\"resumed\":{\"step\":$stopped," 1.out
for task in 0 1; do grep '"type":"final-mean".*"peers":2' $task.out; done
[ "$(on boot scontrol show jobs | grep -c JobState=COMPLETED)" = 3 ]
echo "$(slurmd -V): the task was preempted at step $stopped, resumed there, and finished with its swarm"
