import { stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { MurmurError, messageOf } from '../../core/errors.ts'
import type { RunReport } from '../../core/events/run-report.ts'
import type { Clock } from '../../core/time/clock.ts'
import { abortable } from '../../core/time/deadline.ts'
import { demoComparisonText, readDemoComparison } from '../../run/records/demo-comparison.ts'
import { advisesAgainstSplit, isLocalSwarm } from '../../run/records/local-swarm.ts'
import { wholeReport } from '../../run/records/report-files.ts'
import type { PeerSummary } from '../../run/records/summary.ts'
import type { SourceInfo } from '../api/run.ts'
import { emptySwarm, observe } from '../timeline/swarm-record.ts'
import { Timeline } from '../timeline/timeline.ts'
import { standingAlerts, viewContext } from '../view/swarm-state.ts'
import { FILE_BEGIN, type FilePosition, fileSize, readPiece, tailPosition } from './event-file.ts'
import { FileLog, type FilesPosition } from './file-log.ts'
import { type EventFile, findEventFiles, findRecordsOfOneRun } from './find-event-files.ts'
import { readShownSpecification, type ShownSpecification } from './shown-specification.ts'
import type { Provisional, Source } from './source.ts'

export interface RunDirectorySourceInit {
  /** A peer's run directory, a swarm's with a folder for each peer, or a file of events. */
  path: string
  /** Finds the run's records, and is called again from time to time. @default all in the directory and below */
  find?(): Promise<readonly EventFile[]>
}

/** Bytes of all files together whose events are shown before the rest is read, and of each at least. */
const TAIL = 1 << 20
const LEAST_TAIL = 2 << 10

const HEAD = 2 << 10

/** Milliseconds between looks for what was written since, and for new files; longer where there are many files. */
const FOLLOW_MS = 250
const MS_PER_FILE = 2
const SEARCH_EVERY = 8

/** Milliseconds without a new record after which a run is over. */
const OVER_MS = 60_000

const KEYFRAME_BYTES = 1 << 20

/** Reads the records in a directory and follows them while peers write more. */
export class RunDirectorySource implements Source {
  readonly #clock: Clock
  readonly #path: string
  readonly #find: () => Promise<readonly EventFile[]>
  readonly #log: FileLog = new FileLog(event => this.hasBootstrapNode && advisesAgainstSplit(event, this.specification))
  readonly #stopping = new AbortController()
  readonly timeline: Timeline<FilesPosition>
  readonly #named = new Set<string>()
  #files = new Map<string, EventFile>()
  #bytes = { read: 0, all: 0 }
  #whole = false
  #grewAt = 0
  /** The event for which `report` was read. */
  #completed: RunReport | undefined
  #problem: string | null = null
  #reading: Promise<void> = Promise.resolve()
  report: RunReport | undefined
  comparison: string | undefined
  readonly hasBootstrapNode: boolean
  provisional: Provisional | undefined
  specification: ShownSpecification | undefined

  constructor({ clock }: { clock: Clock }, { path, find }: RunDirectorySourceInit) {
    this.#clock = clock
    this.#path = path
    this.hasBootstrapNode = isLocalSwarm(path)
    // A run that appears in the directory later is no fault, and `#search` passes over it.
    this.#find = find ?? (() => (this.#files.size === 0 ? findRecordsOfOneRun(path) : findEventFiles(path)))
    this.timeline = new Timeline(this.#log, {
      keyframeEvery: KEYFRAME_BYTES,
      alertsAt: (swarm, at) => standingAlerts(swarm, at, viewContext(this)),
    })
  }

  get indexed(): number {
    if (this.#whole) return 1
    return this.#bytes.all === 0 ? 0 : Math.min(0.999, this.#bytes.read / this.#bytes.all)
  }

  get live(): boolean {
    return !this.#stopping.signal.aborted && !this.#over() && this.#growing()
  }

  get abandoned(): boolean {
    return !this.#over() && !this.#growing()
  }

  get run(): string | undefined {
    return Array.from(this.#files.values()).find(({ run }) => run !== undefined)?.run
  }

  get title(): string {
    return this.#path
  }

  nameOf(peer: string): string {
    return this.timeline.names.nameOf(peer)
  }

  sources(): SourceInfo[] {
    return Array.from(this.#files.values(), ({ path, folder }) => ({
      kind: 'events' as const,
      name: folder || path,
      state: this.#problem
        ? ('failed' as const)
        : this.#whole
          ? this.live
            ? 'following'
            : 'ended'
          : ('reading' as const),
      problem: this.#problem,
      damaged: this.#log.damaged(path),
    }))
  }

  async start(signal: AbortSignal): Promise<void> {
    await this.#search()
    if (this.#files.size === 0) {
      const report = join(this.#path, 'report.html')
      // An experiment's report only changes the error's advice, so it may well be missing.
      const experiment = await stat(report).catch(() => undefined)
      throw new MurmurError({
        code: 'STORAGE_FAILED',
        message: experiment
          ? `${this.#path} has the results of an experiment and no records of peers: open ${report}`
          : `There is no events.jsonl in or below ${this.#path}: expected the directory of a murmur run`,
        details: { path: this.#path },
      })
    }
    this.specification = await this.#readSpecification()
    this.#bytes.all = await this.#readTail(signal)
    const all = Promise.withResolvers<void>()
    all.promise.catch(() => {}) // shown as the problem, if no caller waits any more
    this.#reading = this.#readOn(all.resolve).catch((error: unknown) => {
      if (!this.#stopping.signal.aborted) this.#problem = messageOf(error)
      all.reject(error)
    })
    if (this.provisional) return
    await abortable(all.promise, signal)
    this.#requireEvents()
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    await this.#reading
  }

  /**
   * Refuses files without events. One that is empty, or whose first line is being written, may be that of a starting
   * run.
   */
  #requireEvents(): void {
    const damaged = Array.from(this.#files.keys()).filter(path => this.#log.damaged(path) > 0)
    if (this.timeline.range !== undefined || damaged.length === 0) return
    throw new MurmurError({
      code: 'RECORD_INVALID',
      message: `${damaged[0]} contains no events recorded by murmur`,
      details: { path: damaged[0], files: damaged.length },
    })
  }

  /** Whether all peers have left. */
  #over(): boolean {
    const peers = Array.from((this.provisional?.swarm ?? this.timeline.head).peers.values())
    return peers.every(({ summary }) => !summary || summary.state === 'stopped')
  }

  #growing(): boolean {
    return this.#clock.date() - Math.max(this.#grewAt, this.#latest()) < OVER_MS
  }

  #latest(): number {
    return this.timeline.range?.to ?? this.provisional?.to ?? 0
  }

  async #search(): Promise<void> {
    const { run } = this
    for (const file of await this.#find()) {
      if (run !== undefined && file.run !== undefined && file.run !== run) continue
      this.#files.set(file.path, file)
      this.#log.addFile(file.path)
    }
  }

  async #readSpecification(): Promise<ShownSpecification | undefined> {
    for (const { path } of this.#files.values()) {
      const found = await readShownSpecification(path)
      if (found) return found
    }
    return undefined
  }

  /**
   * Reads the newest part of every file, which gives the latest state long before all is read. Small files skip this.
   * @returns the size of all files together
   */
  async #readTail(signal: AbortSignal): Promise<number> {
    const sizes = await Promise.all(
      Array.from(this.#files.keys(), async path => ({ path, size: await fileSize(path) })),
    )
    const all = sizes.reduce((sum, { size }) => sum + size, 0)
    if (all <= TAIL) return all
    const share = Math.max(LEAST_TAIL, Math.floor(TAIL / sizes.length))
    const position = new Map<string, FilePosition>()
    for (const { path, size } of sizes) position.set(path, await tailPosition(path, size, share))
    const swarm = emptySwarm()
    const tail: Provisional = { swarm, from: Number.POSITIVE_INFINITY, to: 0, lastActive: undefined }
    for (const { path } of sizes) {
      // A peer's backend and its state at the start are in the first lines.
      const { events } = await readPiece(path, FILE_BEGIN, HEAD)
      for (const { event } of events) {
        this.timeline.names.learn(event)
        if (event.type === 'trainer' || event.type === 'state') observe(swarm, event)
      }
    }
    for await (const { observations } of this.#log.readAll(
      position,
      AbortSignal.any([signal, this.#stopping.signal]),
    )) {
      this.#nameByFolder()
      for (const observation of observations) {
        this.timeline.names.learn(observation)
        observe(swarm, observation)
        tail.from = Math.min(tail.from, observation.time)
        tail.to = Math.max(tail.to, observation.time)
        if (observation.type === 'step') tail.lastActive = observation.time
      }
    }
    if (tail.to > 0) this.provisional = tail
    return all
  }

  async #readOn(onAll: () => void): Promise<void> {
    const { signal } = this.#stopping
    let position: FilesPosition = new Map()
    for (let look = 1; ; look++) {
      for await (const batch of this.#log.readAll(position, signal)) {
        position = batch.position
        this.#bytes.read += batch.bytes
        if (batch.observations.length === 0) continue
        this.#nameByFolder()
        this.timeline.add(batch.observations, position, batch.bytes)
        if (this.#whole) this.#grewAt = this.#clock.date()
      }
      await this.#readReport()
      await this.#readComparison()
      this.#whole = true
      this.provisional = undefined
      onAll()
      await this.#clock.sleep(Math.max(FOLLOW_MS, MS_PER_FILE * this.#files.size), signal)
      if (look % SEARCH_EVERY === 0) await this.#search()
    }
  }

  #reportIn(path: string): PeerSummary['report'] {
    return this.timeline.head.peers.get(this.#log.author(path) ?? '')?.summary?.report
  }

  /** Reads the demo's comparison, which it leaves with every peer that finished. */
  async #readComparison(): Promise<void> {
    const path = this.#files.keys().find(each => this.#reportIn(each))
    if (path === undefined) return
    const found = await readDemoComparison(dirname(path), this.#reportIn(path)!.model)
    this.comparison = found && demoComparisonText(found)
  }

  async #readReport(): Promise<void> {
    const cut = [...this.#files.keys()].flatMap(path => {
      const event = this.#reportIn(path)
      return event?.omitted ? { path, event } : []
    })
    const [fullest] = cut.sort((a, b) => b.event.omitted - a.event.omitted)
    if (!fullest || fullest.event === this.#completed) return
    const report = await wholeReport(fullest.event, dirname(fullest.path))
    this.report = report === fullest.event ? undefined : report
    if (this.report) this.#completed = fullest.event
  }

  #nameByFolder(): void {
    for (const { path, folder } of this.#files.values()) {
      const author = this.#log.author(path)
      if (author !== undefined && folder !== '' && !this.#named.has(path)) {
        this.#named.add(path)
        this.timeline.names.suggest(author, folder)
      }
    }
  }
}
