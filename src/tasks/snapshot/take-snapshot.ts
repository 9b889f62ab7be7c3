import { readdir, readFile } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { openTokenizer } from '../../compute/data/tokenizers/open-tokenizer.ts'
import { parseTokenizer } from '../../compute/data/tokenizers/parse-tokenizer.ts'
import type { Tokenizer } from '../../compute/data/tokenizers/tokenizer.ts'
import { expertsOf, transformerOf } from '../../compute/models/registry.ts'
import { usage } from '../../core/errors.ts'
import { random } from '../../core/math/random.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import type { Status } from '../../network/membership/status.ts'
import type { PeerId } from '../../network/transport.ts'
import { observeRun } from '../../peer/observe.ts'
import { requireOwnFiles } from '../../peer/starting/joining/own-files.ts'
import { fetchMean } from '../../peer/transfer/fetch-mean.ts'
import { fetchTokenizer } from '../../peer/transfer/fetch-tokenizer.ts'
import { parseInvitation } from '../../run/access/invitation.ts'
import { withExperts } from '../../run/checkpoint/checkpoint-experts.ts'
import { layoutOfRun } from '../../run/checkpoint/checkpoint-model.ts'
import { withAllShards } from '../../run/checkpoint/checkpoint-shards.ts'
import { openFromRun } from '../../run/checkpoint/complete-model.ts'
import { chosenRun } from '../../run/checkpoint/continued-run.ts'
import { meanState } from '../../run/checkpoint/mean-state.ts'
import { isDirectory, type OpenedCheckpoint, openCheckpoint } from '../../run/checkpoint/open-checkpoint.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import { hasFinished, readRound, refuseUndone, undoneFolder } from '../../run/checkpoint/stored-rounds.ts'
import type { SwarmSnapshot } from '../../run/checkpoint/write-snapshot.ts'
import { divisionOf } from '../../run/specification/division.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import type { TaskContext } from '../context.ts'
import { fetchShards } from '../models/fetch-models.ts'

/**
 * Takes a snapshot from the directories of peers on this machine: the model that a finished run delivers, or else their
 * newest checkpoints, while they may go on training. Whole models are averaged, and the shards of a split model are put
 * together.
 * @param places run directories of one run, or folders with run directories
 */
export async function snapshotOfDirectories(
  { output, signal }: TaskContext,
  places: readonly string[],
): Promise<SwarmSnapshot> {
  const paths = (await Promise.all(places.map(async place => runsIn(await chosenRun(place))))).flat()
  for (const place of places) for (const run of await runsIn(place)) await refuseUndone(run)
  const [first = '', ...others] = paths
  const present = (await isDirectory(runPaths(first).checkpoints)) ? await readRound(first) : undefined
  const path = present && !hasFinished(present) ? runPaths(first).checkpoints : ((await undoneFolder(first)) ?? first)
  const found = await openCheckpoint(path, ({ message }) => output.warn(message))
  const taken = await combine({ output, signal }, found, others)
  const files = runPaths(dirname(dirname(resolve(found.path))))
  // A swarm that starts from a best model goes on training it, and knows nothing of how its run ended.
  const state = found.state.progress?.scored ? { ...taken.state, progress: undefined } : taken.state
  return { ...taken, state, peers: paths, find: file => readFile(files[file]) }
}

/** Makes one model of a peer's checkpoint and those that belong with it in the others' directories. */
async function combine(
  { output, signal }: Pick<TaskContext, 'output' | 'signal'>,
  opened: OpenedCheckpoint,
  others: readonly string[],
): Promise<Pick<SwarmSnapshot, 'specification' | 'state'>> {
  if (divisionOf(opened.specification)) {
    const { specification, state } = await withAllShards({ fetchShards }, opened, others, signal)
    return { specification, state: { ...state, optimizer: {}, optimizerAge: 0 } }
  }
  const { specification } = opened
  if (expertsOf(specification.model) !== undefined) {
    const { state, absent } = await withExperts({ fetchShards }, opened, undefined, others, signal)
    if (absent.length > 0)
      output.warn(`The snapshot lacks ${absent.join(', ')}: add the run directories of their hosts`)
    return { specification, state: { ...state, optimizer: {}, optimizerAge: 0 } }
  }
  const rest = await Promise.all(others.map(path => openFromRun(path, opened.state.runId)))
  // All sites have scored the same best model, so there is nothing to average.
  const averaged = opened.state.progress?.scored ? [opened] : [opened, ...rest]
  return { specification, state: meanState(averaged.map(({ state }) => state)) }
}

/** Returns the run directories in a folder such as that of a demo. Any other place stands for itself. */
async function runsIn(place: string): Promise<string[]> {
  if (await isDirectory(runPaths(place).checkpoints)) return [place]
  const names = await readdir(place).catch(() => []) // opening its checkpoint later reports what is wrong
  const folders = names.map(name => join(place, name))
  const areRuns = await Promise.all(folders.map(folder => isDirectory(runPaths(folder).checkpoints)))
  const runs = folders.filter((_, i) => areRuns[i])
  return runs.length > 0 ? runs.toSorted() : [place]
}

/** The most peers whose parameters are fetched. Near consensus, more of them change the mean little. */
const MOST_PEERS = 16

/** The milliseconds to wait for the first peer's heartbeat. */
const SILENCE_MS = 30_000

const POLL_MS = 100

/** Takes a snapshot of a running swarm, which trains on meanwhile: the mean of its peers' parameters. */
export async function snapshotOfSwarm(
  { clock, output, signal }: TaskContext,
  text: string,
  places: { data?: readonly string[]; model?: string },
): Promise<SwarmSnapshot> {
  const statuses = new Map<PeerId, Status>()
  let found: { run: string; specification: RunSpecification } | undefined
  const observing = await observeRun(
    parseInvitation(text),
    {
      onRun: run => {
        found = run
      },
      onStatus: (peer, status) => statuses.set(peer, status),
    },
    signal,
  )
  try {
    const { run, specification } = found!
    requireWhole(specification)
    await withDeadline(clock, SILENCE_MS, `looking for a peer of run ${run}`, signal, async inner => {
      while (statuses.size === 0) await clock.sleep(POLL_MS, inner)
    })
    await clock.sleep(2000 * specification.heartbeat.interval, signal) // two heartbeats, to hear the other peers
    const { transport } = observing
    const peers = [...statuses].filter(([, { state }]) => state !== 'joining').map(([peer]) => peer)
    const file = await fetchTokenizer({ transport, clock }, specification, peers, signal)
    if (!transformerOf(specification.model)) requireOwnFiles(specification, places) // the model's size follows from them
    const layout = await layoutOfRun(specification, await tokenizerOf(specification, file), places)
    const asked = random(run).shuffle(peers).slice(0, MOST_PEERS)
    const mean = await fetchMean({ transport, clock }, { run, layout, peers: asked }, signal)
    for (const { peer, reason } of mean.failures) output.warn(`${peer} did not send its parameters: ${reason}`)
    return {
      specification,
      state: {
        ...{ tensors: layout.tensors, parameters: mean.parameters, optimizer: {}, optimizerAge: 0 },
        ...{ step: mean.step, tokens: 0, othersTokens: mean.counts },
        batches: random(run).fork('snapshot').fork(mean.step).save(),
      },
      peers: mean.peers,
      find: async () => file!,
    }
  } finally {
    await observing.stop()
  }
}

async function tokenizerOf({ data }: RunSpecification, file: Uint8Array | undefined): Promise<Tokenizer | undefined> {
  if (data.kind !== 'text') return undefined
  return file ? await parseTokenizer(file, "the run's tokenizer") : await openTokenizer(data.tokenizer, process.cwd())
}

function requireWhole(specification: RunSpecification): void {
  if (!divisionOf(specification) && expertsOf(specification.model) === undefined) return
  throw usage("This run's model is split across peers: pass the peers' run directories instead of an invitation")
}
