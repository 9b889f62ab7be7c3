import type { Recorded, StepEvent } from '../../core/events/telemetry.ts'
import { parseEvent } from '../../run/records/read-events.ts'
import { readBytes } from '../sources/event-file.ts'

/** What the first and the last lines of an events.jsonl say about its peer: a list of runs reads no more of it. */
export interface PeerDigest {
  /** Times of the first and the latest event. */
  readonly from: number
  readonly to: number
  readonly step: number
  readonly tokens: number
  /** The tokens of all peers, as this one counted them; only its own where the run's length is in steps. */
  readonly swarmTokens: number
  readonly validationLoss: number | undefined
  /** Whether the peer ended its run in order. A killed one has no time to record that. */
  readonly stopped: boolean
  /** Whether its last session reached the end of the run, which early stopping or the organizer may have set. */
  readonly hasResult: boolean
  /** The share of the run that it last reported as done; undefined if these lines have none. */
  readonly done: number | undefined
  /** Ids of the peers that these lines name, this one included: others may have recorded elsewhere. */
  readonly peers: ReadonlySet<string>
}

/** Bytes read from the beginning: most peers join within them. */
const HEAD = 32 << 10

/** Bytes read from the end: more only if the latest step or evaluation is further back. A large swarm's farewells need the last. */
const TAILS = [32 << 10, 256 << 10, 4 << 20]

/**
 * Summarises a peer from the ends of its file of events.
 * @param size the file's size in bytes
 * @returns undefined if the file has no event
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function readPeerDigest(path: string, size: number): Promise<PeerDigest | undefined> {
  const head = (await readBytes(path, 0, HEAD)).toString()
  const first = eventsOf(head.split('\n'), path).next().value
  if (!first) return undefined
  for (const bytes of TAILS) {
    const tail = (await readBytes(path, Math.max(0, size - bytes), bytes)).toString()
    const digest = digestOf(first, tail.split('\n').reverse(), path)
    const complete = (digest.validationLoss !== undefined || bytes !== TAILS[0]) && digest.step > 0
    if (complete || bytes >= size || bytes === TAILS.at(-1))
      return { ...digest, peers: new Set([first.by, ...peersNamed(head), ...peersNamed(tail)]) }
  }
  return undefined
}

/**
 * Finds the ids of members, publishers of statuses and partners. Parsing each line would take most of a list's time.
 */
function peersNamed(lines: string): string[] {
  return Array.from(lines.matchAll(/"(?:peer|partner)":"([^"*]+)"/g), ([, id]) => id!)
}

/** Builds a digest from a file's first event and its last lines. @param lines the last lines, the latest first */
function digestOf(first: Recorded, lines: readonly string[], path: string): Omit<PeerDigest, 'peers'> {
  const latest: { [Type in Recorded['type']]?: Extract<Recorded, { type: Type }> } = {}
  let progress: Pick<StepEvent, 'step' | 'tokens' | 'swarmTokens'> | undefined
  let to = first.time
  let hasRestarted = false
  let hasResult = false
  for (const event of eventsOf(lines, path)) {
    to = Math.max(to, event.time)
    Object.assign(latest, { [event.type]: latest[event.type] ?? event })
    progress ??= event.type === 'step' ? event : event.type === 'state' ? event.resumed : undefined
    hasRestarted ||= event.type === 'state' && event.state === 'starting'
    hasResult ||= event.type === 'result' && !hasRestarted && !latest.step
    if (latest.step && latest.evaluation) break
  }
  const { step, evaluation, state } = latest
  // A report of progress may lie many steps back, so its line is searched for, and the lines between are not parsed.
  const reported = parseEvent(lines.find(line => line.includes('"type":"progress"')) ?? '', path)
  return {
    from: first.time,
    to,
    step: progress?.step ?? 0,
    tokens: progress?.tokens ?? 0,
    swarmTokens: progress?.swarmTokens ?? progress?.tokens ?? 0,
    validationLoss: Number.isFinite(evaluation?.loss) ? evaluation?.loss : undefined,
    stopped: state?.state === 'stopped' && state.time >= (step?.time ?? 0),
    hasResult,
    done: reported?.type === 'progress' ? reported.done : undefined,
  }
}

function* eventsOf(lines: readonly string[], path: string): Generator<Recorded, undefined> {
  for (const line of lines) {
    const event = parseEvent(line, path)
    if (event) yield event
  }
}
