import { mkdir, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import type { Recorded } from '../../../../src/core/events/telemetry.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { FileLog } from '../../../../src/dashboard/sources/file-log.ts'
import { RunDirectorySource } from '../../../../src/dashboard/sources/run-directory-source.ts'
import { EventLog } from '../../../../src/run/records/event-log.ts'
import { readEvents } from '../../../../src/run/records/read-events.ts'
import { type PeerSummary, summarize, tokensPerSecond } from '../../../../src/run/records/summary.ts'
import { swarmDirectory } from '../../../support/swarm-events.ts'
import { exchangeEvent, stepEvent } from './events.ts'

const MAX_BYTES = 200_000
const { signal } = new AbortController()

function eventsOf(step: number): Recorded[] {
  const stamp = { time: 1_700_000_000_000 + 5000 * step, by: 'peer-a' }
  return [
    ...(step === 1 ? [{ ...stamp, type: 'state', state: 'training' } as const] : []),
    stepEvent({ ...stamp, step, loss: 3 - step / 1000, tokens: 512 * step, stepMs: 5000, wallMs: 5000 }),
    exchangeEvent({ ...stamp, outcome: step % 20 ? 'ok' : 'busy' }),
    { ...stamp, type: 'memory', resident: 1, limit: 100, available: 99 },
    { ...stamp, type: 'cost', tokens: 512, bytes: step, cpuSeconds: 1 },
    ...(step % 300 ? [] : [{ ...stamp, type: 'incident', kind: 'spike', step } as const]),
  ]
}

/** Writes several times the limit, while a dashboard follows the file. */
async function record(t: ExecutionContext, eventsAt = eventsOf) {
  const path = join(await swarmDirectory(t, new Map()), 'events.jsonl')
  const log = new EventLog(
    { clock: systemClock, warn: ({ message }) => t.fail(message) },
    { path, maxBytes: MAX_BYTES },
  )
  await log.start()
  const follower = new FileLog()
  follower.addFile(path)
  const written: Recorded[] = []
  let [position, followed] = [follower.begin, 0]
  for (let step = 1; step <= 1500; step++) {
    for (const event of eventsAt(step)) log.write(event)
    written.push(...eventsAt(step))
    if (step % 50) continue
    await log.flush()
    t.true((await stat(path)).size < MAX_BYTES)
    for await (const batch of follower.readAll(position, signal)) {
      position = batch.position
      followed += batch.observations.length
    }
  }
  await log.close()
  t.is(followed, written.length)
  return { path, written, kept: await Array.fromAsync(readEvents(path)) }
}

function totalsOf(events: Recorded[]) {
  const summary = events.reduce<PeerSummary | undefined>(summarize, undefined)!
  const { firstTime, step, exchanges, bytesSent, cost, staleness } = summary
  const incidents = events.filter(({ type }) => type === 'incident')
  return { firstTime, step, exchanges, bytesSent, cost, staleness, incidents, speed: tokensPerSecond(summary) }
}

test('a log that reaches its limit keeps its totals, its rare events and its newest', async t => {
  const { path, written, kept } = await record(t)
  t.deepEqual(totalsOf(kept), totalsOf(written))
  t.deepEqual(kept.slice(-300), written.slice(-300))
  const replay = new RunDirectorySource({ clock: systemClock }, { path })
  t.teardown(() => replay.stop())
  await replay.start(signal)
  t.deepEqual(replay.timeline.head.alerts, [])
})

test('a log that cannot be opened after a compaction says so, and goes on once it can', async t => {
  const path = join(await swarmDirectory(t, new Map()), 'events.jsonl')
  const warnings: string[] = []
  const log = new EventLog({ clock: systemClock, warn: ({ message }) => warnings.push(message) }, { path, maxBytes: 1 })
  const write = async (step: number) => {
    log.write(stepEvent({ step }))
    await log.flush()
  }
  await log.start()
  await rm(path)
  await mkdir(path)
  for (const step of [1, 2]) await write(step)
  t.is(warnings.length, 1)
  await rm(path, { recursive: true })
  await write(3)
  await log.close()
  const events = await Array.fromAsync(readEvents(path))
  t.like(events.at(-1), { type: 'step', step: 3 })
})

test('the limit also holds for events that cannot be merged', async t => {
  await record(t, step => [exchangeEvent({ time: step, partner: `peer-${step}` })])
})
