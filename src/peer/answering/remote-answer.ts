import { MurmurError } from '../../core/errors.ts'
import type { Clock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import type { Channel, PeerId } from '../../network/transport.ts'
import type { NearbyModel } from './nearby-models.ts'
import {
  ANSWER_PROTOCOL,
  answerMessages,
  type Chunk,
  type Question,
  questionMessages,
  type Refusal,
  SIGN_OF_LIFE_MS,
  sendTokens,
} from './question.ts'

export interface RemoteAnswerInit {
  host: NearbyModel
  question: Question
  tokens: readonly number[]
  /** The milliseconds that the host took for a token in earlier answers. @default unknown */
  msPerToken: number | undefined
}

/** The milliseconds in which a request must be sent, beside the round trips. */
const ASKING_MS = 10_000

/** How many round trips, and signs of life, may fail to come before a host counts as gone. */
const MISSED = 8

/**
 * The time by which each token must have come: `ms`, plus `factor` times the host's earlier time for every token so
 * far, those of the request included. `unknownMs` stands in for a host that has not been timed.
 */
const ALLOWED = { ms: 20_000, factor: 8, unknownMs: 250 }

/**
 * Sends an inference request to a host on a stream of its own, and yields the answer chunk by chunk. A host fails if it
 * sends more than was asked for, too slowly, or nothing at all.
 * @throws MurmurError `BUSY`, `TIMED_OUT`, `MESSAGE_INVALID`, `CHANNEL_BROKEN`; see `Transport.open`
 */
export async function* remoteAnswer(
  clock: Clock,
  { host, question, tokens, msPerToken = ALLOWED.unknownMs }: RemoteAnswerInit,
  signal: AbortSignal,
): AsyncGenerator<Chunk, void, undefined> {
  const { peer, roundTripMs, asker } = host
  const within = <T>(ms: number, what: string, task: (signal: AbortSignal) => Promise<T>) =>
    withDeadline(clock, ms, `${what} ${peer}`, signal, task)
  let begun = clock.now()
  const channel = await within(ASKING_MS + MISSED * roundTripMs, 'asking', inner =>
    ask(asker.transport.open(peer, ANSWER_PROTOCOL.id, inner), question, tokens, inner),
  )
  const expected = question.type === 'continue' ? 'generated' : 'reviewed'
  const most = question.type === 'continue' ? question.count : question.length - question.first
  const silence = MISSED * (SIGN_OF_LIFE_MS + roundTripMs)
  let received = 0
  let ended = false
  try {
    while (!ended) {
      const allowed = ALLOWED.ms + ALLOWED.factor * msPerToken * (tokens.length + received + 1)
      const ms = Math.min(silence, Math.max(0, begun + allowed - clock.now()))
      const part = await within(ms, 'an answer of', inner =>
        answerMessages.receive(channel, [expected, 'refused', 'end'], inner),
      ).catch(error => {
        if (received < most || signal.aborted) throw error
        return { type: 'end' } as const // All tokens have come, so a failure after them does no harm.
      })
      if (part.type === 'refused') throw refusal(host, part)
      if (part.type === 'end') {
        if (question.type === 'review' && received < most) throw nonsense(peer, `${most} tokens, got ${received}`)
        ended = true
        continue
      }
      received += part.tokens.length
      if (received > most) throw nonsense(peer, `at most ${most} tokens, got more`)
      requireTokens(host, part)
      const since = clock.now()
      if (part.tokens.length > 0) yield part
      begun += clock.now() - since // The time that the caller takes does not count against the host.
    }
  } finally {
    if (ended) channel.close().catch(error => channel.abort(error))
    else channel.abort(new Error('The answer is no longer needed')) // This frees its place at the host.
  }
}

async function ask(
  stream: Promise<Channel>,
  question: Question,
  tokens: readonly number[],
  signal: AbortSignal,
): Promise<Channel> {
  const channel = await stream
  try {
    await questionMessages.send(channel, question, signal)
    await sendTokens(channel, tokens, signal)
    return channel
  } catch (error) {
    channel.abort(error as Error)
    throw error
  }
}

function refusal({ peer }: NearbyModel, { reason, retryAfter }: Refusal): MurmurError {
  if (reason === 'invalid') return nonsense(peer, 'an answer, got a refusal: its model has changed')
  const message = `Peer ${peer} is busy${retryAfter === undefined ? '' : `: try again in ${retryAfter} s`}`
  return new MurmurError({ code: 'BUSY', message, details: { peer, retryAfter } })
}

/** Checks that all tokens are in the host's vocabulary, which the schema does not know. */
function requireTokens({ peer, offer }: NearbyModel, part: Chunk): void {
  const tokens = part.type === 'reviewed' ? part.tokens.map(({ best }) => best) : part.tokens.flatMap(tokensOf)
  const { size } = offer.tokens
  const wrong = tokens.find(token => token >= size)
  if (wrong !== undefined) throw nonsense(peer, `tokens below ${size}, got ${wrong}`)
}

const tokensOf = ({ token, alternatives }: Extract<Chunk, { type: 'generated' }>['tokens'][number]): number[] => [
  token,
  ...alternatives.map(({ token }) => token),
]

function nonsense(peer: PeerId, expected: string): MurmurError {
  const message = `Expected from peer ${peer} ${expected}`
  return new MurmurError({ code: 'MESSAGE_INVALID', message, details: { peer } })
}
