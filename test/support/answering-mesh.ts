import type { ExecutionContext } from 'ava'
import type { TokenSet } from '../../src/compute/data/tokenizers/tokenizer.ts'
import type { GenerationInit, TokenGenerator } from '../../src/compute/generate/token-generator.ts'
import { MurmurError } from '../../src/core/errors.ts'
import type { AnswerEvent, TelemetryEvent } from '../../src/core/events/telemetry.ts'
import type { Clock } from '../../src/core/time/clock.ts'
import { memoryNetwork } from '../../src/network/memory.ts'
import type { Transport } from '../../src/network/transport.ts'
import { AnswerHost } from '../../src/peer/answering/answer-host.ts'
import type { GuestPlaces } from '../../src/peer/answering/guest-places.ts'
import { type NearbyModel, NearbyModels } from '../../src/peer/answering/nearby-models.ts'
import { RemoteModels } from '../../src/peer/answering/remote-models.ts'

export const VOCABULARY = 1000

export const TOKENS: TokenSet = { size: VOCABULARY, sha256: '0'.repeat(64) }

/** What all models of a test write next, so that it does not matter which of them does. */
export const nextToken = (tokens: readonly number[]): number => (7 * tokens.at(-1)! + tokens.length) % VOCABULARY

/** The continuation of a prompt. */
export function continuation(prompt: readonly number[], count: number): number[] {
  const tokens = [...prompt]
  while (tokens.length < prompt.length + count) tokens.push(nextToken(tokens))
  return tokens.slice(prompt.length)
}

type Model = Pick<TokenGenerator, 'context' | 'isOpen' | 'generate' | 'review'>

/** @param before awaited before each token, with the sequence so far and the signal that ends it */
export function countingModel(
  before: (tokens: readonly number[], signal: AbortSignal) => Promise<void> = async () => {},
  context = 100,
): Model {
  return {
    context,
    isOpen: true,
    async *generate({ prompt, count }: GenerationInit, signal: AbortSignal) {
      const tokens = [...prompt]
      for (let i = 0; i < count; i++) {
        await before(tokens, signal)
        tokens.push(nextToken(tokens))
        yield { token: tokens.at(-1)!, logProbability: -0.5, margin: 1, alternatives: [] }
      }
    },
    review: async (tokens, first) =>
      tokens
        .slice(first)
        .map((_, i) => ({ best: nextToken(tokens.slice(0, first + i)), logProbability: -1, margin: 2 })),
  }
}

/** So many places. */
export function guestPlaces(free: number): GuestPlaces & { free: number } {
  return {
    free,
    take() {
      if (this.free === 0) throw new MurmurError({ code: 'BUSY', message: 'full', details: { retryAfter: 3 } })
      this.free--
      return () => {
        this.free++
      }
    },
  }
}

export interface HostInit {
  model?: Model
  places?: GuestPlaces
  parameters?: number
  /** Another vocabulary of the same size. */
  foreign?: boolean
  /** Milliseconds of the way there and back. @default as measured */
  roundTripMs?: number
  /** What it does instead of answering as it should. */
  start?(transport: Transport): Promise<void>
}

/** A peer that asks, connected to some that answer, on a network within this process. */
export async function answeringMesh(t: ExecutionContext, clock: Clock, hosts: Record<string, HostInit>) {
  const network = memoryNetwork()
  const asker = network.transport('asker')
  await asker.start()
  t.teardown(() => asker.stop())
  const answered: AnswerEvent[] = []
  const asked: AnswerEvent[] = []
  const telemetryOf = (events: AnswerEvent[]) => ({
    record: (event: TelemetryEvent) => void (event.type === 'answer' && events.push(event)),
  })
  for (const [id, init] of Object.entries(hosts)) {
    const transport = network.transport(id)
    await transport.start()
    t.teardown(() => transport.stop())
    const { model = countingModel(), places = guestPlaces(4), parameters = 1000, foreign, start } = init
    const components = { transport, clock, telemetry: telemetryOf(answered), generator: model, places }
    const offer = {
      model: `model of ${id}`,
      parameters,
      tokens: foreign ? { ...TOKENS, sha256: 'f'.repeat(64) } : TOKENS,
    }
    await (start ? start(transport) : new AnswerHost(components, offer).start())
    await asker.dial(`/memory/${id}`, new AbortController().signal)
  }
  let found = 0
  const all = Promise.withResolvers<void>()
  const nearby = new NearbyModels({
    transport: asker,
    clock,
    telemetry: telemetryOf(asked),
    onFound: () => void (++found === Object.keys(hosts).length && all.resolve()),
  })
  t.teardown(() => nearby.stop())
  nearby.start()
  if (Object.keys(hosts).length > 0) await all.promise
  const away = (model: NearbyModel) => ({ ...model, roundTripMs: hosts[model.peer]?.roundTripMs ?? model.roundTripMs })
  const larger = new RemoteModels(
    { clock, nearby: { all: () => nearby.all().map(away) } },
    { tokens: TOKENS, parameters: 10 },
  )
  return { network, larger, nearby, asked, answered }
}
