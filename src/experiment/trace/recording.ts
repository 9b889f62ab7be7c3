import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { storageError } from '../../core/files/storage.ts'
import type { RecordedComputeTime } from '../../network/simulation/compute-time.ts'
import type { MeasuredLinks } from '../../network/simulation/links.ts'
import { estimateLinks } from './link-estimate.ts'
import { type PeerTrace, readPeerTrace, unusable } from './peer-trace.ts'

/** A real run as the simulator replays it: plain data. */
export interface Recording {
  /** The peers' ids. */
  readonly peers: readonly string[]
  readonly compute: RecordedComputeTime
  readonly links: MeasuredLinks
}

const EVENTS = 'events.jsonl'
/** Levels of folders below the given one that are searched for logs. */
const DEPTH = 4
const MOST_PEERS = 1024

/**
 * Reads a recorded run: one peer's events.jsonl or run directory, or a folder with those of a whole swarm.
 * @throws MurmurError `RECORD_INVALID` if there is no usable log, naming the file; `STORAGE_FAILED`; the signal's reason
 */
export async function readRecording(path: string, signal?: AbortSignal): Promise<Recording> {
  const logs = await findLogs(path)
  if (logs.length === 0) throw unusable(path, 'it contains no events.jsonl')
  if (logs.length > MOST_PEERS)
    throw unusable(path, `it contains ${logs.length} logs; a replay has at most ${MOST_PEERS} peers`)
  const traces: PeerTrace[] = []
  for (const log of logs) traces.push(await readPeerTrace(log, signal))
  return recordingOf(traces)
}

/** Builds a recording. @param traces at least one trace, in the order in which simulated peers take them */
export function recordingOf(traces: readonly PeerTrace[]): Recording {
  const first = Math.min(...traces.map(({ began }) => began))
  return {
    peers: traces.map(({ peer }) => peer),
    compute: {
      kind: 'recorded',
      peers: traces.map(({ began, steps }) => ({ offset: began - first, steps: [...steps] })),
    },
    links: estimateLinks(traces),
  }
}

/** Finds the event logs below a path, in the natural order of their names: peer-2 before peer-10. */
async function findLogs(path: string): Promise<string[]> {
  try {
    if ((await stat(path)).isFile()) return [path]
    return (await logsBelow(path, DEPTH)).sort(new Intl.Collator('en', { numeric: true }).compare)
  } catch (error) {
    throw storageError('replay', path, error)
  }
}

async function logsBelow(directory: string, depth: number): Promise<string[]> {
  const entries = await readdir(directory, { withFileTypes: true })
  const here = entries.some(entry => entry.isFile() && entry.name === EVENTS)
  if (here) return [join(directory, EVENTS)]
  if (depth === 0) return []
  const below: string[] = []
  for (const entry of entries) {
    if (entry.isDirectory()) below.push(...(await logsBelow(join(directory, entry.name), depth - 1)))
  }
  return below
}
