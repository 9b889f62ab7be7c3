import type { HttpBindings } from '@hono/node-server'
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response'
import type { Context } from 'hono'
import type { Clock } from '../../core/time/clock.ts'
import { EventStream } from '../../http/event-stream.ts'
import { errorBody } from '../../http/http-server.ts'
import { Changes } from '../view/changes.ts'
import type { RunView } from '../view/run-view.ts'
import { swarmState } from '../view/swarm-state.ts'
import { eventText } from './event-text.ts'
import type { LiveHub } from './live-hub.ts'
import { streamQuery } from './query.ts'

const MAX_STREAMS = 64
const MAX_REPLAYS = 16

/** Milliseconds a browser waits before it reconnects. */
const RETRY_MS = 1000

/** `/api/stream`: follows the end of the run, or plays it from a moment. */
export class StreamRoute {
  readonly #components: { clock: Clock; view: RunView; hub: LiveHub }
  #streams = 0
  #replays = 0

  constructor(components: { clock: Clock; view: RunView; hub: LiveHub }) {
    this.#components = components
  }

  open(c: Context<{ Bindings: HttpBindings }>): Response {
    const { at, speed, since, only } = streamQuery.parse(c.req.query())
    const lastId = c.req.header('last-event-id') ?? since
    if (this.#streams >= MAX_STREAMS || (at !== undefined && this.#replays >= MAX_REPLAYS)) {
      return c.json(errorBody('TOO_MANY_STREAMS', 'Too many streams are open: close some'), 503)
    }
    if (c.req.method === 'HEAD') return c.body(null, 200, { 'content-type': 'text/event-stream' })
    // The client left while its run was looked up: it would never free its place.
    if (c.env.outgoing.destroyed) return RESPONSE_ALREADY_SENT
    this.#streams++
    const stream = new EventStream(c.env.outgoing)
    stream.sendText(`retry: ${RETRY_MS}\n\n`)
    stream.closed.addEventListener('abort', () => this.#streams--, { once: true })
    const { hub } = this.#components
    if (at === undefined && !only) hub.join(stream, lastId)
    else hub.awaitClosing(stream)
    if (at !== undefined && !only) void this.#replay(stream, { at: resumedAt(lastId) ?? at, speed })
    return RESPONSE_ALREADY_SENT
  }

  async #replay(stream: EventStream, init: { at: number; speed: number }): Promise<void> {
    this.#replays++
    try {
      const goesOn = await replay(this.#components, stream, init, stream.closed)
      if (goesOn) this.#components.hub.join(stream, undefined)
      else stream.end()
    } catch {
      stream.cut() // the client has left, or the records are not indexed up to there: it tries again
    } finally {
      this.#replays--
    }
  }
}

interface ReplayInit {
  /** The moment to play from. */
  at: number
  /** How many times as fast as it happened. */
  speed: number
}

const TICK_MS = 250
const BUSY_BYTES = 1 << 20

/**
 * Plays a run from a moment to a reader, until it goes or the end is reached.
 * @returns whether the run goes on: then the reader wants to follow it
 * @throws MurmurError `TIMED_OUT`; the signal's reason
 */
async function replay(
  { clock, view }: { clock: Clock; view: RunView },
  stream: EventStream,
  { at, speed }: ReplayInit,
  signal: AbortSignal,
): Promise<boolean> {
  const from = Math.max(at, view.info().from ?? 0)
  const playback = await view.playback(from, signal)
  const state = swarmState(playback.swarm, from, view.context())
  const snapshot = { run: view.info(), state, missed: { exchanges: [], entries: [] } }
  stream.sendLarge(eventText('snapshot', snapshot, replayId(from)))
  const gathered = new Changes()
  gathered.take(playback.swarm, from, view.context())
  const begin = clock.now()
  let held = 0
  for (;;) {
    const before = clock.now()
    await clock.sleep(TICK_MS, signal)
    // A reader that is behind makes the replay wait, not the server buffer.
    if (stream.waiting > BUSY_BYTES) {
      held += clock.now() - before
      continue
    }
    const end = view.latest().at
    const to = Math.min(from + (clock.now() - begin - held) * speed, end)
    await playback.advance(to, gathered, signal)
    stream.sendText(eventText('delta', gathered.take(playback.swarm, to, view.context()), replayId(to)))
    if (to < end) continue
    if (!view.source.live) stream.sendText(eventText('end', { time: to }, replayId(to)))
    return view.source.live
  }
}

function replayId(time: number): string {
  return `replay.${time}`
}

/** Where a replay that broke goes on: the moment of the last message its reader had. */
function resumedAt(lastId: string | undefined): number | undefined {
  const time = Number(/^replay\.(\d+(?:\.\d+)?)$/.exec(lastId ?? '')?.[1])
  return Number.isFinite(time) ? time : undefined
}
