// The built-in trainer's row of main_jobs.py: whole peers fine-tune a base with the defaults of a GPU, on simulated links in virtual time.
//   node virtual-peers.ts <model folder> <Banking77> <seed> <alone | alone-1 to alone-3 | pooled | R> [stages | outage | ten]
// The data is that of odd-site.ts. Prints a line of JSON, with the exact match on the odd site's test examples, and as `shared` on the others'.
// With `ten`, the data is that of disjoint-intents.ts, and the exact match is on all sites' intents.
import { mkdtempDisposable, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ShardTrainers } from '../../../src/compute/trainer/shard-trainers.ts'
import { TrainerPool } from '../../../src/compute/trainer/trainer-pool.ts'
import { hashFile } from '../../../src/core/files/hash-file.ts'
import { random } from '../../../src/core/math/random.ts'
import { systemClock } from '../../../src/core/time/clock.ts'
import { VirtualTime } from '../../../src/core/time/virtual-time.ts'
import { VirtualPeer } from '../../../src/experiment/simulation/virtual-peer.ts'
import { DisturbedLinks } from '../../../src/network/simulation/disturbed-links.ts'
import { createLinks } from '../../../src/network/simulation/links.ts'
import { simulatedNetwork } from '../../../src/network/simulation/simulated-network.ts'
import { folderToGguf } from '../../../src/pretrained/gguf/folder-to-gguf.ts'
import { ggufTokenizerJson } from '../../../src/pretrained/gguf/gguf-tokenizer.ts'
import { storedBase } from '../../../src/pretrained/gguf/locate-tensors.ts'
import { trainerConfig } from '../../../src/run/model/trainer-settings.ts'
import { divisionOf } from '../../../src/run/specification/division.ts'
import { parseSpecification } from '../../../src/run/specification/parse.ts'
import { resolveDefaults } from '../../../src/run/specification/resolve-defaults.ts'
import type { RunSpecification } from '../../../src/run/specification/schema.ts'
import { writeDisjointIntents } from '../../training/disjoint-intents.ts'
import { writeOddIntents } from '../../training/odd-intents.ts'

const STEP_MS = 500
const STEPS = 100
/** With `stages`, each site brings one host for each stage, on a link of its own. */
const STAGES = 2
/** With `outage`, nothing passes between the odd site and the others for the time of so many steps. */
const OUTAGE = { after: 20, steps: 35 }

interface Outcome {
  parameters: Float32Array
  /** The time from the first step to the result, over that of the steps alone. */
  time: number
}

const [model = '.', intents = '.', seed = '0', arm = 'alone', variant] = process.argv.slice(2)
const { signal } = new AbortController()
await using folder = await mkdtempDisposable(join(tmpdir(), 'virtual-peers-'))
const gguf = join(folder.path, 'base.gguf')
const tokenizerFile = join(folder.path, 'tokenizer.json')
await folderToGguf(model, gguf, signal)
await writeFile(tokenizerFile, await ggufTokenizerJson(gguf))
const base = await storedBase(gguf)
const tokenizer = { kind: 'file', file: tokenizerFile, sha256: await hashFile(tokenizerFile) } as const
const job: { sites: string[]; test: string; sharedTest?: string } =
  variant === 'ten' ? writeDisjointIntents(intents, folder.path, seed) : writeOddIntents(intents, folder.path)
const { sites: files, test, sharedTest } = job

// `murmur start --data` gives a fine-tuning this batch, and each site all of its own file.
const ownData = { batch: 4, data: { partitions: 1 }, sites: {} }
const settings = { base: gguf, seed: Number(seed), steps: STEPS, adapter: { context: 128 }, ...ownData }
const run = resolved({})

function resolved(more: object): RunSpecification {
  // The peers' own validations would cost more than their steps, and change nothing.
  const written = parseSpecification(JSON.stringify({ ...settings, ...more, evaluation: { every: 1e6, batches: 1 } }))
  return resolveDefaults(written, { start: { parameters: 0, isLoraOnGpu: true } })
}

function openPool(specification: RunSpecification, data: string[], validation?: string[]): Promise<TrainerPool> {
  const role = { specification, partition: 0, tokenizer, models: { base } }
  const config = trainerConfig(role, { data, validation, compute: { threads: 1 } })
  return TrainerPool.open({ ...config, own: { ...config.own, format: base.format } })
}

async function withoutSwarm(data: string[]): Promise<Outcome> {
  const pool = await openPool({ ...run, batch: run.batch * data.length }, data)
  const { trainer, parameters } = await pool.trainer({ partition: 0, stream: 'alone', clock: systemClock })
  await trainer.run(STEPS, () => {}, signal)
  const outcome = { parameters: parameters.slice(), time: 1 }
  await pool.close()
  return outcome
}

async function inSwarm(ratio: number): Promise<Outcome> {
  const swarmRun = variant === 'stages' ? resolved({ stages: STAGES }) : run
  const division = divisionOf(swarmRun)
  const pools: TrainerPool[] = []
  for (const file of files) pools.push(await openPool(swarmRun, [file]))
  const parts = pools.map(pool => division && new ShardTrainers(pool, division))
  const hosts = files.flatMap((_, site) =>
    Array.from({ length: division?.count ?? 1 }, (_, part) => ({ site, part, id: `site-${site}${'+'.repeat(part)}` })),
  )
  const ids = hosts.map(({ id }) => id)
  const time = new VirtualTime()
  const stream = random(`peers ${seed}`)
  const speed = pools[0]!.layout.length / (ratio * STEP_MS)
  const equal = createLinks({ kind: 'uniform', latency: 10 }, ids, stream.fork('links'))
  const links = new DisturbedLinks(time, { ...equal, bandwidth: () => ({ up: speed, down: speed }) })
  const network = simulatedNetwork({ time, random: stream.fork('network'), links })
  function cutOff(id: string): void {
    for (const other of ids.filter(each => each !== id)) {
      links.hold(id, other, OUTAGE.steps * STEP_MS)
      links.hold(other, id, OUTAGE.steps * STEP_MS)
    }
  }
  const ends = ids.map(() => Promise.withResolvers<void>())
  let began = Infinity
  let ended = 0
  const peers = hosts.map(
    ({ id, site, part }, i) =>
      new VirtualPeer(
        { time, network, pool: pools[site]!, parts: parts[site], random: stream },
        {
          ...{ id, specification: swarmRun, partition: 0, expert: 0, part, region: 'here', quorum: ids.length },
          steps: () => () => STEP_MS,
          keepsCheckpoints: false,
          onEvent(event) {
            if (event.type === 'step') began = Math.min(began, time.now() - STEP_MS)
            if (event.type === 'result') ended = time.now()
            if (event.type === 'warning') console.error(`${id}: ${event.message}`)
            const isOdd = site === files.length - 1
            if (variant === 'outage' && isOdd && event.type === 'step' && event.step === OUTAGE.after) cutOff(id)
          },
          onEnd: error => (error ? ends[i]!.reject(error) : ends[i]!.resolve()),
        },
      ),
  )
  for (const peer of peers) time.schedule(0, () => time.busy(peer.start()))
  await time.run(Promise.all(ends.map(({ promise }) => promise)))
  const held = peers.map(({ last }) => ({ parameters: last!.parameters, part: last!.part! }))
  const parameters = parts[0] ? (await parts[0].complete(held))[0]! : held[0]!.parameters.slice()
  for (const pool of pools) await pool.close()
  return { parameters, time: (ended - began) / (STEPS * STEP_MS) }
}

function train(): Promise<Outcome> {
  if (arm === 'pooled') return withoutSwarm(files)
  if (arm.startsWith('alone')) return withoutSwarm([files[Number(arm.split('-')[1] ?? 0)]!])
  return inSwarm(Number(arm))
}

async function score(parameters: Float32Array, file: string): Promise<{ loss: number; accuracy: number | undefined }> {
  const pool = await openPool(run, files, [file])
  const scored = await pool.trainer({ partition: 0, stream: 'test', clock: systemClock })
  scored.parameters.set(parameters)
  const { loss, metrics } = await scored.trainer.evaluate(signal, { answers: Infinity })
  await pool.close()
  return { loss, accuracy: metrics.exactMatch }
}

const { parameters, time } = await train()
const shared = sharedTest && (await score(parameters, sharedTest)).accuracy
console.log(JSON.stringify({ ...(await score(parameters, test)), shared, time }))
