// The built-in trainer's row of main_jobs.py: whole peers fine-tune a base with the defaults of a GPU, on simulated links in virtual time.
//   node virtual-peers.ts <model folder> <Banking77> <seed> <alone | alone-1 to alone-3 | pooled | R>
// The data is that of odd-site.ts. Prints a line of JSON, with the exact match on the odd site's test examples, and as `shared` on the others'.
import { mkdtempDisposable, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { TrainerPool } from '../../../src/compute/trainer/trainer-pool.ts'
import { hashFile } from '../../../src/core/files/hash-file.ts'
import { random } from '../../../src/core/math/random.ts'
import { systemClock } from '../../../src/core/time/clock.ts'
import { VirtualTime } from '../../../src/core/time/virtual-time.ts'
import { VirtualPeer } from '../../../src/experiment/simulation/virtual-peer.ts'
import { createLinks } from '../../../src/network/simulation/links.ts'
import { simulatedNetwork } from '../../../src/network/simulation/simulated-network.ts'
import { folderToGguf } from '../../../src/pretrained/gguf/folder-to-gguf.ts'
import { ggufTokenizerJson } from '../../../src/pretrained/gguf/gguf-tokenizer.ts'
import { storedBase } from '../../../src/pretrained/gguf/locate-tensors.ts'
import { trainerConfig } from '../../../src/run/model/trainer-settings.ts'
import { parseSpecification } from '../../../src/run/specification/parse.ts'
import { resolveDefaults } from '../../../src/run/specification/resolve-defaults.ts'
import type { RunSpecification } from '../../../src/run/specification/schema.ts'
import { writeOddIntents } from '../../training/odd-intents.ts'

const STEP_MS = 500
const STEPS = 100

interface Outcome {
  parameters: Float32Array
  /** The time from the first step to the result, over that of the steps alone. */
  time: number
}

const [model = '.', intents = '.', seed = '0', arm = 'alone'] = process.argv.slice(2)
const { signal } = new AbortController()
await using folder = await mkdtempDisposable(join(tmpdir(), 'virtual-peers-'))
const gguf = join(folder.path, 'base.gguf')
const tokenizerFile = join(folder.path, 'tokenizer.json')
await folderToGguf(model, gguf, signal)
await writeFile(tokenizerFile, await ggufTokenizerJson(gguf))
const base = await storedBase(gguf)
const tokenizer = { kind: 'file', file: tokenizerFile, sha256: await hashFile(tokenizerFile) } as const
const { sites: files, test, sharedTest } = writeOddIntents(intents, folder.path)

// `murmur start --data` gives a fine-tuning this batch, and each site all of its own file.
const ownData = { batch: 4, data: { partitions: 1 }, sites: {} }
const settings = { base: gguf, seed: Number(seed), steps: STEPS, adapter: { context: 128 }, ...ownData }
// The peers' own validations would cost more than their steps, and change nothing.
const written = parseSpecification(JSON.stringify({ ...settings, evaluation: { every: 1e6, batches: 1 } }))
const run = resolveDefaults(written, { start: { parameters: 0, isLoraOnGpu: true } })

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
  const pools: TrainerPool[] = []
  for (const file of files) pools.push(await openPool(run, [file]))
  const ids = files.map((_, site) => `site-${site}`)
  const time = new VirtualTime()
  const stream = random(`peers ${seed}`)
  const speed = pools[0]!.layout.length / (ratio * STEP_MS)
  const links = {
    ...createLinks({ kind: 'uniform', latency: 10 }, ids, stream.fork('links')),
    bandwidth: () => ({ up: speed, down: speed }),
  }
  const network = simulatedNetwork({ time, random: stream.fork('network'), links })
  const ends = ids.map(() => Promise.withResolvers<void>())
  let began = Infinity
  let ended = 0
  const peers = ids.map(
    (id, site) =>
      new VirtualPeer(
        { time, network, pool: pools[site]!, random: stream },
        {
          ...{ id, specification: run, partition: 0, expert: 0, part: 0, region: 'here', quorum: ids.length },
          steps: () => () => STEP_MS,
          keepsCheckpoints: false,
          onEvent({ type }) {
            if (type === 'step') began = Math.min(began, time.now() - STEP_MS)
            if (type === 'result') ended = time.now()
          },
          onEnd: error => (error ? ends[site]!.reject(error) : ends[site]!.resolve()),
        },
      ),
  )
  for (const peer of peers) time.schedule(0, () => time.busy(peer.start()))
  await time.run(Promise.all(ends.map(({ promise }) => promise)))
  const outcome = { parameters: peers[0]!.last!.parameters.slice(), time: (ended - began) / (STEPS * STEP_MS) }
  for (const pool of pools) await pool.close()
  return outcome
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
const { accuracy: shared } = await score(parameters, sharedTest)
console.log(JSON.stringify({ ...(await score(parameters, test)), shared, time }))
