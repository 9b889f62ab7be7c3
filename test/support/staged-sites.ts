import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { ExecutionContext } from 'ava'
import { openPartition } from '../../src/compute/trainer/open-run.ts'
import { ShardTrainers } from '../../src/compute/trainer/shard-trainers.ts'
import { TrainerPool } from '../../src/compute/trainer/trainer-pool.ts'
import type { Recorded } from '../../src/core/events/telemetry.ts'
import { hashFile } from '../../src/core/files/hash-file.ts'
import { random } from '../../src/core/math/random.ts'
import { systemClock } from '../../src/core/time/clock.ts'
import { VirtualTime } from '../../src/core/time/virtual-time.ts'
import { VirtualPeer, type VirtualPeerInit } from '../../src/experiment/simulation/virtual-peer.ts'
import { createLinks } from '../../src/network/simulation/links.ts'
import { simulatedNetwork } from '../../src/network/simulation/simulated-network.ts'
import { folderToGguf } from '../../src/pretrained/gguf/folder-to-gguf.ts'
import { ggufTokenizerJson } from '../../src/pretrained/gguf/gguf-tokenizer.ts'
import { storedBase } from '../../src/pretrained/gguf/locate-tensors.ts'
import { trainerConfig } from '../../src/run/model/trainer-settings.ts'
import { divisionOf } from '../../src/run/specification/division.ts'
import { parseSpecification } from '../../src/run/specification/parse.ts'
import { resolveDefaults } from '../../src/run/specification/resolve-defaults.ts'
import { tinyModelFolder } from './tiny-model-folder.ts'

/** The milliseconds of a step of the unsplit model. */
const STEP_MS = 500
/** The classes of each site. The third is the odd one: nobody else has its classes. */
const CLASSES = ['abcd', 'abcd', 'xy']
const { signal } = new AbortController()

/** A prompt is random digits, and then a letter that gives its class away. The answer is that letter in capitals. */
function examples(classes: string, seed: string): string {
  const draws = random(seed)
  return Array.from({ length: 200 }, () => {
    const letter = classes[draws.integer(classes.length)]!
    return JSON.stringify({ prompt: `${1e7 + draws.integer(9e7)} ${letter}`, completion: letter.toUpperCase() })
  }).join('\n')
}

interface FineTuning {
  /** @default 3 */
  sites?: number
  /** The steps in which a peer's link carries a byte a parameter of the whole adapter. */
  R: number
  /** Keys of run.yaml. With `stages`, each site brings one host for each stage. */
  settings: { stages?: number; steps: number; averaging?: object; evaluation?: object }
  /** The peer that is killed at two fifths of the run, and starts again five seconds later. */
  kills?: string
  /** Returns further options of a peer. */
  peer?(id: string): Partial<VirtualPeerInit>
}

/**
 * Fine-tunes a random base with LoRA and a GPU's defaults, with whole peers in virtual time. The peers are named after
 * their site and stage: `a0`, `a1`, `b0` and so on.
 */
export async function fineTune(t: ExecutionContext, { sites = 3, R, settings, kills, peer: more }: FineTuning) {
  const folder = await tinyModelFolder(t, { headScale: 4 })
  const written = async (name: string, content: string | Uint8Array): Promise<string> => {
    await writeFile(join(folder, name), content)
    return join(folder, name)
  }
  const gguf = join(folder, 'base.gguf')
  await folderToGguf(folder, gguf, signal)
  const file = await written('tokens.json', await ggufTokenizerJson(gguf))
  const [base, tokenizer] = [await storedBase(gguf), { kind: 'file', file, sha256: await hashFile(file) } as const]
  const keys = { base: gguf, sites: {}, batch: 4, adapter: { rank: 64, context: 32 }, data: { partitions: 1 } }
  const tuning = { optimizer: { learningRate: 0.002 }, evaluation: { every: 1e6, batches: 2 } }
  const specification = resolveDefaults(parseSpecification(JSON.stringify({ ...keys, ...tuning, ...settings })), {
    start: { parameters: 0, isLoraOnGpu: true },
  })
  const configOf = async (classes: string, name: string) =>
    trainerConfig(
      { specification, partition: 0, tokenizer, models: { base } },
      { data: [await written(`${name}.jsonl`, examples(classes, name))], compute: { threads: 1 }, skipsAnswers: true },
    )
  // One graph serves all sites, and each reads its own file.
  const pool = await TrainerPool.open(await configOf(CLASSES.join(''), 'all'))
  t.teardown(() => pool.close())
  const data = await Promise.all(CLASSES.map(async (own, site) => openPartition(await configOf(own, `${site}`), 0)))
  pool.data = async site => data[site]!

  const division = divisionOf(specification)
  const parts = division && new ShardTrainers(pool, division)
  const ids = [...'abc'.slice(0, sites)].flatMap(site =>
    Array.from({ length: settings.stages ?? 1 }, (_, i) => site + i),
  )
  const [time, stream] = [new VirtualTime(), random('staged sites')]
  const rate = pool.layout.length / (STEP_MS * R)
  const equal = createLinks({ kind: 'uniform', latency: 10 }, ids, stream.fork('links'))
  const links = { ...equal, bandwidth: () => ({ up: rate, down: rate }) }
  const network = simulatedNetwork({ time, random: stream.fork('network'), links })
  const events: Recorded[] = []
  const ends = ids.map(() => Promise.withResolvers<void>())
  const restart = (peer: VirtualPeer): void => {
    peer.kill()
    time.schedule(time.now() + 5000, () => time.busy(peer.start()))
  }
  const peers: VirtualPeer[] = ids.map(
    (id, i) =>
      new VirtualPeer(
        { time, network, pool, parts, random: stream },
        {
          ...{ id, specification, expert: 0, region: 'here', quorum: ids.length, keepsCheckpoints: true },
          ...more?.(id),
          partition: 'abc'.indexOf(id[0]!),
          part: Number(id[1]),
          steps: life => {
            const draws = stream.fork(`steps ${id} ${life}`)
            return () => STEP_MS * (0.95 + 0.1 * draws.next())
          },
          onEvent(event) {
            events.push({ ...event, by: id, time: time.now() })
            if (kills && id === 'a0' && event.type === 'step' && event.step === 0.4 * settings.steps)
              time.schedule(0, () => restart(peers[ids.indexOf(kills)]!))
          },
          onEnd: error => (error ? ends[i]!.reject(error) : ends[i]!.resolve()),
        },
      ),
  )
  t.teardown(() => {
    for (const peer of peers) peer.kill()
  })
  for (const peer of peers) time.schedule(0, () => time.busy(peer.start()))
  const stuck = time.sleep(900_000).then(() => Promise.reject(new Error('The run does not end')))
  await time.run(Promise.race([Promise.all(ends.map(({ promise }) => promise)), stuck]))

  const all = <K extends Recorded['type']>(type: K) =>
    events.filter((event): event is Extract<Recorded, { type: K }> => event.type === type)
  const last = peers.map(({ last }) => ({ parameters: last!.parameters, part: last!.part! }))
  return {
    all,
    /** Each peer's final parameters. */
    held: Object.fromEntries(ids.map((id, i) => [id, last[i]!.parameters])),
    /** The time from the first step to the last result, over that of the unsplit model's steps. */
    time: (all('result').at(-1)!.time - all('step')[0]!.time + STEP_MS) / (settings.steps * STEP_MS),
    /** Returns the final model's share of right answers on new examples of the odd site's classes. */
    async oddScore(): Promise<number> {
      const config = await configOf(CLASSES[2]!, 'test')
      const own = { ...config.own, validation: config.own.data, data: [join(folder, 'all.jsonl')] }
      const scorer = await TrainerPool.open({ ...config, own, batch: 20, validationBatches: 10, skipsAnswers: false })
      t.teardown(() => scorer.close())
      const { trainer, parameters } = await scorer.trainer({ partition: 0, stream: 'test', clock: systemClock })
      parameters.set(parts ? (await parts.complete(last))[0]! : last[0]!.parameters)
      return (await trainer.evaluate(signal, { answers: Infinity })).metrics.exactMatch!
    },
  }
}
