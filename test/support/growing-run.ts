import { appendFileSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Recorded, TelemetryEvent } from '../../src/core/events/telemetry.ts'
import { exchangeEvent, stepEvent } from '../unit/run/records/events.ts'

const PEERS = ['anna', 'ben', 'cleo']

/** The made-up records of three peers in a directory, to which a test adds as a real run would. Each step takes a second. */
export class GrowingRun {
  /** The number of events written. */
  written = 0
  isRunning = false
  #step = 0
  readonly #directory: string
  readonly #now: { time: number }
  readonly #exchangeEvery: number

  /** @param now the time, which all runs of a test share, and which they move on */
  constructor(directory: string, now: { time: number }, { id = 'a', exchangeEvery = 2 } = {}) {
    this.#directory = directory
    this.#now = now
    this.#exchangeEvery = exchangeEvery
    for (const peer of PEERS) {
      mkdirSync(join(directory, peer), { recursive: true })
      const settings = `name: run-${id}\nsteps: 1000\naveraging: {algorithm: pairwise, every: ${exchangeEvery}}\n`
      writeFileSync(join(directory, peer, 'run.yaml'), `# Run ${id.repeat(32)}\n${settings}`)
    }
  }

  /** Starts the peers, or resumes them a minute after they stopped. */
  start(): this {
    this.#now.time += 60_000
    this.isRunning = true
    for (const name of PEERS)
      this.#write(
        name,
        { type: 'state', state: 'starting' },
        { type: 'peer', name },
        { type: 'state', state: 'training' },
      )
    return this
  }

  /** @param silent a peer that records nothing meanwhile, and so gets lost */
  train(steps: number, silent?: string): this {
    const peers = PEERS.filter(peer => peer !== silent)
    for (let made = 0; made < steps; made++) {
      const step = ++this.#step
      this.#now.time += 1000
      for (const [i, peer] of peers.entries()) {
        const loss = 2 + 30 / (step + 9 + i)
        this.#write(peer, stepEvent({ step, loss, tokens: 64 * step, stepMs: 900, wallMs: 1000 }))
        if (step % 10 === 1)
          this.#write(peer, { type: 'evaluation', step, loss, tokens: 64, metrics: { accuracy: 1 / loss } })
        if (step % this.#exchangeEvery > 0) continue
        const [partner, bytes] = [peers[(i + 1) % peers.length]!, 1000 * this.#exchangeEvery]
        const shared = { id: `${peer} ${step}`, distance: 1 / step, bytesSent: bytes, bytesReceived: bytes }
        this.#write(peer, exchangeEvent({ ...shared, partner }))
        this.#write(partner, exchangeEvent({ ...shared, partner: peer, role: 'responder' }))
      }
    }
    return this
  }

  stop(): this {
    this.#now.time += 1000
    this.isRunning = false
    for (const peer of PEERS) this.#write(peer, { type: 'state', state: 'stopped' })
    return this
  }

  #write(by: string, ...events: TelemetryEvent[]): void {
    const lines = events.map(event => `${JSON.stringify({ ...event, by, time: this.#now.time } as Recorded)}\n`)
    appendFileSync(join(this.#directory, by, 'events.jsonl'), lines.join(''))
    this.written += events.length
  }
}
