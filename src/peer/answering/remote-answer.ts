import type { Clock } from '../../core/clock.ts'
import { withDeadline } from '../../core/deadline.ts'
import { MurmurError } from '../../core/errors.ts'
import type { Channel, PeerId } from '../../network/transport.ts'
import type { NearbyModel } from './nearby-models.ts'
import {
  ANSWER_PROTOCOL,
  answerMessages,
  type Part,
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
  /** Milliseconds that the host took for a token before. @default unknown */
  msPerToken: number | undefined
}

/** Milliseconds for a question to arrive, beside the way there and back. */
const ASKING_MS = 10_000

/** How many round trips, and signs of life, may fail to come before a host counts as gone. */
const MISSED = 8

/**
 * Milliseconds in which all tokens up to one must have come: some in any case, and for each token, those of the question included, several
 * times what the host took before.
 */
const ALLOWED = { ms: 20_000, factor: 8, unknownMs: 250 }

/**
 * What a host makes of a question, part by part, on a stream of its own. A host that sends more than was asked for, too slowly or nothing
 * at all fails.
 * @throws MurmurError `BUSY`, `TIMED_OUT`, `MESSAGE_INVALID`, `CHANNEL_BROKEN`; see `Transport.open`
 */
export async function* remoteAnswer(
  clock: Clock,
  { host, question, tokens, msPerToken = ALLOWED.unknownMs }: RemoteAnswerInit,
  signal: AbortSignal,
): AsyncGenerator<Part, void, undefined> {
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
        return { type: 'end' } as const // it failed when it had said everything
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
      begun += clock.now() - since // who reads slowly does not make the host late
    }
  } finally {
    if (ended) channel.close().catch(error => channel.abort(error))
    else channel.abort(new Error('The answer is no longer needed')) // its place there is free again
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

/** The schema bounds numbers, but does not know the vocabulary. */
function requireTokens({ peer, offer }: NearbyModel, part: Part): void {
  const tokens = part.type === 'reviewed' ? part.tokens.map(({ best }) => best) : part.tokens.flatMap(tokensOf)
  const { size } = offer.tokens
  const wrong = tokens.find(token => token >= size)
  if (wrong !== undefined) throw nonsense(peer, `tokens below ${size}, got ${wrong}`)
}

const tokensOf = ({ token, alternatives }: Extract<Part, { type: 'generated' }>['tokens'][number]): number[] => [
  token,
  ...alternatives.map(({ token }) => token),
]

function nonsense(peer: PeerId, expected: string): MurmurError {
  const message = `Expected from peer ${peer} ${expected}`
  return new MurmurError({ code: 'MESSAGE_INVALID', message, details: { peer } })
}
