import * as z from 'zod'
import { MurmurError } from '../../core/errors.ts'
import { type Random, random } from '../../core/math/random.ts'
import { declareProtocol } from '../../core/mesh/protocols.ts'
import { MAX_SHARDS, type ParameterLayout, type Shard } from '../../core/model/layout.ts'
import type { Clock } from '../../core/time/clock.ts'
import { Semaphore } from '../../core/time/semaphore.ts'
import { type LongSource, readRange } from '../../core/vectors/long-vector.ts'
import { type ParameterHost, type Stamp, sharedFloats } from '../../core/vectors/parameters.ts'
import { receiveMessage, sendMessage } from '../../network/messages.ts'
import { ask, serve } from '../../network/request.ts'
import type { PeerId, Transport } from '../../network/transport.ts'
import { shardDigest } from './state-protocol.ts'

/** A comparison samples `ROWS` rows, each of `ROW` adjacent values. */
const ROW = 16
const ROWS = 32

/** The most peers that are asked, all at once. */
const MOST_ASKED = 8

/**
 * Once this share of the asked peers has answered, the others get as long again, since they may be dead. The share is
 * so high that a third of Byzantine peers is in the minority of the answers.
 */
const ENOUGH = 3 / 4

/**
 * The relative distance beyond which two sets of parameters do not belong to the same training. Peers that average
 * differ by a hundredth of their size.
 */
const FAR = 0.25

const askSchema = z.strictObject({
  run: z.string().max(128),
  /** The shards to compare. The `layout` of each is its `shardDigest`. */
  shards: z.array(z.strictObject({ name: z.string().max(256), layout: z.string().max(64) })).max(MAX_SHARDS),
  /** Each row is the index of a shard, and an offset in it. */
  rows: z.array(z.tuple([z.int().min(0), z.int().min(0)])).length(ROWS),
})
const answerSchema = z.strictObject({
  step: z.int().min(0),
  values: z.array(z.number()).length(ROW * ROWS),
})

/**
 * The protocol by which a joiner compares the parameters that one peer sent it with those of others, the witnesses. It
 * names the places to compare only when the sender's hashes are fixed. That costs a few kilobytes, however large the
 * model is.
 */
export const WITNESS_PROTOCOL = declareProtocol({
  id: '/murmuration/witness/1.0.0',
  schemas: { question: askSchema, answer: answerSchema },
  deadlineMs: 15_000,
  discloses: 'model',
  audit: { sender: 'responder', content: 'samples' },
  inSecureRun: 'allowed',
})

interface ServingComponents {
  transport: Transport
  clock: Clock
  parameters: Pick<ParameterHost, 'snapshot'>
  run: string
  /** The model's layout, whose `shards` are those that this peer hosts. */
  layout: ParameterLayout
  /** Whether this peer has the swarm's parameters. */
  ready(): boolean
}

/** Tells joiners samples of this peer's parameters: one joiner at a time, as each may wait for the end of a step. */
export async function serveWitness(components: ServingComponents): Promise<void> {
  const { transport, clock, parameters, run } = components
  const turns = new Semaphore(1)
  const values = sharedFloats(ROW * ROWS)
  await serve({ transport, clock }, WITNESS_PROTOCOL, async (channel, inner) => {
    const question = await receiveMessage(channel, askSchema, inner)
    const { layout, ready } = components
    const offsets = question.rows.map(([index, place]) => {
      const asked = question.shards[index]
      const shard = layout.shards.find(({ name }) => name === asked?.name)
      const isOurs = shard && place + ROW <= shard.length && shardDigest(layout, shard) === asked?.layout
      if (isOurs && question.run === run && ready()) return shard.offset + place
      throw new MurmurError({
        code: 'RUN_MISMATCH',
        message: `This peer has no parameters to compare with ${channel.peer}`,
      })
    })
    await turns.run(async () => {
      const read = () =>
        Promise.all(
          offsets.map((offset, i) => parameters.snapshot(offset, values.subarray(i * ROW, (i + 1) * ROW), inner)),
        )
      // A step may end while the rows are read. They are read again only once, since a GPU ends a step every time.
      let stamps = await read()
      if (new Set(stamps.map(({ step }) => step)).size > 1) stamps = await read()
      const [{ step }] = stamps as [Stamp]
      await sendMessage(channel, { step, values: [...values] }, inner)
    }, inner)
  })
}

interface AskingComponents extends Pick<ServingComponents, 'transport' | 'clock' | 'run' | 'layout'> {
  /** The peers that may be asked, and the shards that each of them hosts. */
  peers: readonly { peer: PeerId; shards: readonly string[] }[]
}

/** What another peer's parameters say about some that a joiner received. */
export interface Witness {
  peer: PeerId
  agrees: boolean
  /** The distance between the witness's values and those in question, relative to their size. */
  distance: number
  /** The local steps that the witness has finished. */
  step: number
}

/**
 * Asks other peers whether their parameters are like these. Those that do not answer, or host none of the shards, are
 * left out.
 * @param values the whole vector, which may still be on its way
 * @param digest a digest of all values. It seeds the places, so whoever chose the values did not know where they would
 * be compared
 */
export async function askWitnesses(
  components: AskingComponents,
  values: LongSource | Promise<LongSource>,
  digest: string,
  signal: AbortSignal,
): Promise<Witness[]> {
  const { transport, clock, run, layout, peers } = components
  const begun = clock.now()
  let answeredAt = begun
  const compare = async ({ peer, shards: hosted }: AskingComponents['peers'][number]): Promise<Witness> => {
    const shards = layout.shards.filter(({ name, length }) => hosted.includes(name) && length >= ROW)
    const rows = drawRows(shards, random(`${digest} ${transport.id} ${peer}`))
    const named = shards.map(shard => ({ name: shard.name, layout: shardDigest(layout, shard) }))
    const question = { run, shards: named, rows }
    const { step, values: theirs } = await ask(components, WITNESS_PROTOCOL, { peer, question }, signal)
    answeredAt = clock.now()
    const own = new Float32Array(ROW * ROWS)
    for (const [i, [index, place]] of rows.entries())
      await readRange(await values, shards[index]!.offset + place, own.subarray(i * ROW, (i + 1) * ROW))
    const distance = relativeDistance([...own], theirs)
    return { peer, step, agrees: distance < FAR, distance: Number.isNaN(distance) ? Infinity : distance }
  }
  const asked = random(`${digest} ${transport.id}`)
    .shuffle([...peers])
    .slice(0, MOST_ASKED)
  const answers: Witness[] = []

  const enough = Promise.withResolvers<void>()
  const over = new AbortController()
  const asking = asked.map(async each => {
    const answer = await compare(each)
    answers.push(answer)
    const alike = answers.filter(({ agrees }) => agrees === answer.agrees).length
    if (2 * alike > asked.length) enough.resolve() // the others, some of which may be dead, cannot change it
    if (answers.length === Math.ceil(ENOUGH * asked.length)) {
      clock.sleep(answeredAt - begun, over.signal).then(enough.resolve, () => {}) // rejects once the wait is over
    }
  })
  await Promise.race([Promise.allSettled(asking), enough.promise])
  over.abort('enough')
  signal.throwIfAborted()
  return [...answers]
}

/** Draws the rows to compare, with every place as likely as any other. */
function drawRows(shards: readonly Shard[], random: Random): [number, number][] {
  const starts = shards.map(({ length }) => length - ROW + 1)
  const all = starts.reduce((sum, count) => sum + count, 0)
  if (all === 0) throw new MurmurError({ code: 'RUN_MISMATCH', message: 'There is nothing to compare' })
  return Array.from({ length: ROWS }, () => {
    let place = random.integer(all)
    const index = starts.findIndex(count => {
      if (place < count) return true
      place -= count
      return false
    })
    return [index, place]
  })
}

function relativeDistance(a: readonly number[], b: readonly number[]): number {
  let squares = 0
  let size = 0
  for (const [i, value] of a.entries()) {
    squares += (value - b[i]!) ** 2
    size += value ** 2 + b[i]! ** 2
  }
  return Math.sqrt(squares / Math.max(size / 2, Number.MIN_VALUE))
}
