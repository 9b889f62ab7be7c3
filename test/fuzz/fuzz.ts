import { setTimeout } from 'node:timers/promises'
import { MurmurError, messageOf } from '../../src/core/errors.ts'
import { collectGarbage } from '../../src/core/machine/collect-garbage.ts'
import { random } from '../../src/core/math/random.ts'
import { Corpus } from './corpus.ts'
import { type Decoder, decoders } from './decoders.ts'
import { runEnrolled } from './enrolled-run.ts'
import { Mutator } from './mutator.ts'
import { scenes } from './scenes.ts'
import { runSlowLink } from './slow-link-run.ts'
import { type RunInit, runSwarm } from './swarm-run.ts'

export interface FuzzInit {
  /** Number of changed messages, in all. */
  messages: number
  /** The same seed gives the same messages. */
  seed: string
  /** For files. */
  folder: string
  /** Leaves out all others: the name of a scene or a decoder. @default all */
  only?: string | undefined
  onProgress?(messages: number, what: string): void
}

/** Share of the messages that goes to whole swarms; the rest goes to decoders of values and files. */
const SWARMS = 0.6

/** Messages of one run of a swarm, at most: it lasts some seconds. */
const RUN = 10_000

/**
 * Sends changed messages to real peers and decoders.
 * @returns what the peers said before anyone attacked them, by scene
 * @throws Error that says what went wrong, and with which seed it happens again
 */
export async function fuzz(init: FuzzInit): Promise<Map<string, Corpus>> {
  const chosen = <T extends { name: string }>(all: T[]) => all.filter(({ name }) => (init.only ?? name) === name)
  const swarms = chosen(swarmsIn(init.folder))
  const readers = chosen(await decoders(init.folder))
  const share = readers.length === 0 ? 1 : swarms.length === 0 ? 0 : SWARMS
  const progress = new Progress(init)
  const corpora = new Map<string, Corpus>()
  for (const scene of swarms) {
    const corpus = new Corpus()
    await scene.run({ seed: init.seed, record: corpus })
    corpora.set(scene.name, corpus)
    await attackSwarm(scene, corpus, Math.ceil((init.messages * share) / swarms.length), progress)
  }
  const weights = readers.reduce((sum, { weight }) => sum + weight, 0)
  for (const reader of readers) {
    const messages = Math.ceil((init.messages * (1 - share) * reader.weight) / weights)
    await attackDecoder(reader, messages, progress)
  }
  return corpora
}

interface Swarm {
  name: string
  /** @returns number of messages that attackers have changed */
  run(init: RunInit): Promise<number>
}

const swarmsIn = (folder: string): Swarm[] => [
  ...scenes(folder).map(scene => ({ name: scene.name, run: (init: RunInit) => runSwarm(scene, init) })),
  { name: 'enrolled', run: init => runEnrolled(folder, init) },
  ...(['merged', 'rounded'] as const).map(name => ({ name, run: (init: RunInit) => runSlowLink(name, init) })),
]

/** Counts, and names what happens. */
class Progress {
  readonly #init: FuzzInit
  #messages = 0

  constructor(init: FuzzInit) {
    this.#init = init
  }

  /** @param what names it together with its seed */
  async attempt(name: string, run: number, task: (seed: string) => Promise<number>): Promise<number> {
    const seed = `${this.#init.seed}/${run}`
    try {
      const messages = await task(seed)
      this.#messages += messages
      this.#init.onProgress?.(this.#messages, name)
      return messages
    } catch (cause) {
      const message = `${name} failed under seed ${seed}: ${messageOf(cause)}`
      throw new Error(message, { cause })
    }
  }
}

/** Bytes that may stay in use after the attacks on a swarm that has ended: code and caches of what ran for the first time. */
const MOST_LEFT = 64 * 2 ** 20

async function attackSwarm(scene: Swarm, corpus: Corpus, messages: number, progress: Progress): Promise<void> {
  const before = await usedMemory()
  for (let [run, sent] = [0, 0]; sent < messages; run++) {
    const most = Math.min(RUN, messages - sent)
    sent += await progress.attempt(scene.name, run, seed => scene.run({ seed, attack: { corpus, messages: most } }))
  }
  const left = (await usedMemory()) - before
  if (left > MOST_LEFT) throw new Error(`${scene.name} left ${Math.round(left / 2 ** 20)} MB in use`)
}

/** Finalizers run in later turns of the event loop, and what they release needs a further collection. */
const COLLECTIONS = 4

/** Bytes on the heap and in buffers, without garbage. */
async function usedMemory(): Promise<number> {
  for (let i = 0; i < COLLECTIONS; i++) {
    await setTimeout(10)
    collectGarbage()
  }
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return heapUsed + arrayBuffers
}

async function attackDecoder(decoder: Decoder, messages: number, progress: Progress): Promise<void> {
  for (let [run, sent] = [0, 0]; sent < messages; run++) {
    sent += await progress.attempt(decoder.name, run, seed =>
      readChanged(decoder, seed, Math.min(RUN, messages - sent)),
    )
  }
}

/** A damaged file may be refused, or read as another valid one; nothing else. */
async function readChanged({ name, originals, read }: Decoder, seed: string, messages: number): Promise<number> {
  const stream = random(`${name}/${seed}`)
  const mutator = new Mutator(stream, originals)
  for (let sent = 0; sent < messages; sent++) {
    const original = originals[stream.integer(originals.length)]!
    const changed = stream.next() < 0.5 ? mutator.message(original) : mutator.bulk(original)
    try {
      await read(changed)
    } catch (error) {
      if (!(error instanceof MurmurError)) throw error
    }
  }
  return messages
}
