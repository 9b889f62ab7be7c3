import { type Random, random } from '../../src/core/math/random.ts'
import { withDeadline } from '../../src/core/time/deadline.ts'
import { sparse } from '../../src/exchange/algorithms/sparse.ts'
import { parseJson } from '../../src/network/messages.ts'
import type { Channel, PeerId, Transport } from '../../src/network/transport.ts'
import { averagingSwarm } from '../support/averaging-pair.ts'
import { deriveChannel } from '../support/derive-channel.ts'
import { disturbedNetwork } from '../support/disturbed-network.ts'
import { noise } from '../support/sparse-updates.ts'
import { Mutator } from './mutator.ts'
import { type Liar, lyingChannel, withChannels } from './strangers.ts'
import { type RunInit, requireRecordable, watchStreams } from './swarm-run.ts'

/** The requests of `sparse` that only a site with a slow link makes, and so no other scene. */
type SlowRequest = 'merged' | 'rounded'

/** The sites, by their place in the swarm. The slow one mostly asks the liars, and they the healthy ones. */
const [HEALTHY, SLOW, LIARS] = [[0, 1], 2, [3, 4]]

/** Steps take long, because a broken stream of merged updates is opened again only after seconds. */
const STEP_MS = 8000
/** The most steps under attack, and the honest ones that follow. */
const STEPS = { attacked: 400, honest: 15 }
/** The rounded models that a site fetches between two steps. */
const FETCHES = 10
/** Virtual milliseconds after which a request or the ending counts as hung, and in which all streams must end. */
const PATIENCE_MS = 300_000

/** Honest values are near 1. Huge ones are finite, but would give NaN in a real model's next step. */
const isSound = (values: Float32Array): boolean => values.every(value => Math.abs(value) < 1e4)

type Swarm = Awaited<ReturnType<typeof averagingSwarm>>

/**
 * Five sites average by `sparse`, and two of them lie on the streams of one request, both when they ask and when they
 * answer. The others must still send a rounded model, end with one sound model, and leave no stream open.
 * @returns number of messages that attackers have changed
 * @throws Error that says what went wrong
 */
export const runSlowLink = (request: SlowRequest, init: RunInit): Promise<number> =>
  new SlowLinkRun(request, init).run()

class SlowLinkRun {
  readonly #net = disturbedNetwork({ kind: 'lan' })
  readonly #request: SlowRequest
  readonly #init: RunInit
  readonly #random: Random
  readonly #answering: string[] = []
  readonly #ids: PeerId[] = []
  #isAttacked = false
  #changed = 0

  constructor(request: SlowRequest, init: RunInit) {
    this.#request = request
    this.#init = init
    this.#random = random(init.seed)
  }

  async run(): Promise<number> {
    await this.#net.time.run(this.#main())
    if (this.#answering.length > 0) throw new Error(`Streams are still open: ${this.#answering.join(' ')}`)
    if (this.#init.attack && this.#changed === 0) throw new Error(`No liar spoke on a stream of ${this.#request}`)
    return this.#changed
  }

  async #main(): Promise<void> {
    await null // the run of virtual time has begun
    const { time, network } = this.#net
    const swarm = await averagingSwarm({
      peers: 5,
      groups: [600, 400],
      factory: sparse({ every: 1 }),
      initial: (_, length) => noise(length, 'start', 1),
      clock: time,
      transportOf: id => network.transport(id),
      wrap: (transport, place) => this.#transportOf(transport, place),
    })
    const { messages = 0 } = this.#init.attack ?? {}
    this.#isAttacked = true
    for (let step = 0; step < STEPS.attacked && this.#changed < messages; step++) await this.#step(swarm)
    this.#isAttacked = false
    for (let step = 0; step < STEPS.honest; step++) await this.#step(swarm)
    if (!(await this.#fetchRounded(swarm, SLOW, HEALTHY))) throw new Error('An honest site was not served afterwards')
    if (this.#request === 'merged' && !swarm.peers[SLOW]!.averager.shared!.isInexact)
      throw new Error('The slow site took no merged update')
    await this.#end(swarm)
    await time.sleep(PATIENCE_MS)
  }

  async #step(swarm: Swarm): Promise<void> {
    for (const { host, averager } of swarm.peers) {
      host.takeStep()
      averager.onStep(host.step)
    }
    for (let i = 0; this.#request === 'rounded' && i < FETCHES; i++)
      await Promise.all([
        this.#fetchRounded(swarm, SLOW, LIARS),
        ...LIARS.map(liar => this.#fetchRounded(swarm, liar, HEALTHY)),
      ])
    await this.#net.time.sleep(STEP_MS)
  }

  /** @returns whether one of the sources has sent its model */
  async #fetchRounded({ peers, layout }: Swarm, place: number, sources: readonly number[]): Promise<boolean> {
    const into = new Float32Array(layout.length)
    const init = { sites: sources.map(source => this.#ids[source]!), exactMs: -1 }
    const { id, averager } = peers[place]!
    const fetched = await this.#soon('the rounded model', signal => averager.shared!.fetchRounded!(into, init, signal))
    if (fetched && !isSound(into)) throw new Error(`${id} took a ruined model`)
    return fetched !== undefined
  }

  async #end({ peers }: Swarm): Promise<void> {
    const others = (id: PeerId) => () => this.#ids.filter(other => other !== id)
    await this.#soon('the final model', signal =>
      Promise.all(peers.map(({ id, averager }) => averager.shared!.agree(others(id), 60_000, signal))),
    )
    const honest = peers.filter((_, place) => !LIARS.includes(place))
    const models = honest.map(({ averager }) => averager.shared!.final!.parameters)
    if (!models.every(isSound)) throw new Error('A final model is ruined')
    if (new Set(models.map(String)).size > 1) throw new Error('The honest sites end with different models')
    for (const { id, host, events } of honest) {
      if (!isSound(host.values)) throw new Error(`The parameters of ${id} are ruined`)
      for (const event of events) requireRecordable(id, event)
    }
  }

  #transportOf(transport: Transport, place: number): Transport {
    const { record, attack } = this.#init
    this.#ids[place] = transport.id
    const isLiar = LIARS.includes(place)
    const own = record?.record(transport) ?? (isLiar ? transport : watchStreams(transport, this.#answering))
    const stream = this.#random.fork(transport.id)
    const mutator = new Mutator(stream.fork('mutations'), attack?.corpus.pieces() ?? [])
    const liar = isLiar ? { random: stream, mutator, onChanged: () => this.#changed++ } : undefined
    // A site asks for merged updates if three of four find it slow, and it asks one of those.
    const slow = this.#request !== 'merged' ? [] : [...(place === HEALTHY[0] ? [] : [SLOW]), ...LIARS]
    return withChannels(own, channel => this.#channelOf(channel, slow, liar))
  }

  /** @param slow the sites that this one's holdings name as slow, which makes them ask it for merged updates */
  #channelOf(channel: Channel, slow: readonly number[], liar: Liar | undefined): Channel {
    let request: string | undefined
    const note = (message: Uint8Array): Uint8Array => {
      request ??= (parseJson(message) as { type?: string } | null | undefined)?.type ?? ''
      return message
    }
    const speaker = (): Channel =>
      liar && this.#isAttacked && request === this.#request ? lyingChannel(channel, liar) : channel
    const withSlow = (holdings: Uint8Array): Uint8Array =>
      Buffer.from(JSON.stringify({ ...(parseJson(holdings) as object), slow: slow.map(place => this.#ids[place]) }))
    return deriveChannel(channel, {
      receive: async signal => note(await channel.receive(signal)),
      send(message, signal) {
        const sent = request === 'holdings' ? withSlow(message) : note(message)
        return speaker().send(sent, signal)
      },
      sendBulk: (source, signal) => speaker().sendBulk(source, signal),
    })
  }

  #soon<T>(what: string, task: (signal: AbortSignal) => Promise<T>): Promise<T> {
    return withDeadline(this.#net.time, PATIENCE_MS, what, undefined, task)
  }
}
