import { basename, resolve } from 'node:path'
import { dataUnit } from '../../core/events/data-unit.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { RunList, RunState, RunSummary } from '../api/runs.ts'
import { fileStatus } from '../sources/event-file.ts'
import { type EventFile, findEventFiles } from '../sources/find-event-files.ts'
import { readShownSpecification, type ShownSpecification } from '../sources/shown-specification.ts'
import { commonFolder, filesOf, folderOf, groupRecords, type PeerRecords } from './group-records.ts'
import { type PeerDigest, readPeerDigest } from './peer-digest.ts'

/** One run of the directory. */
export interface RecordedRun {
  readonly summary: RunSummary
  /** The absolute path of the folder that holds all its records. */
  readonly directory: string
  /** The folders of its peers, below the directory of all runs. */
  readonly folders: readonly string[]
  readonly files: readonly EventFile[]
  readonly specification: ShownSpecification | undefined
}

/** Tells a run from one that later takes over its folder, even with the same settings, and so with the same id. */
export const recordingOf = ({ summary }: RecordedRun): string => `${summary.run} ${summary.from}`

/** Milliseconds for which a list holds, and how many times as long as it took: looking takes 5% of the time at most. */
const FRESH_MS = 2000
const FRESH_TIMES = 20

/** A run in which nothing was recorded for this many milliseconds is over. */
const OVER_MS = 60_000

/** The runs that are recorded in a directory and below. Reads the ends of each record, and again only those that changed. */
export class RunsDirectory {
  readonly #clock: Clock
  readonly #path: string
  readonly #digests = new Map<string, { version: string; digest: PeerDigest | undefined }>()
  readonly #specifications = new Map<string, ShownSpecification | undefined>()
  #looking: Promise<readonly RecordedRun[]> | undefined
  #freshUntil = Number.POSITIVE_INFINITY

  constructor({ clock }: { clock: Clock }, path: string) {
    this.#clock = clock
    this.#path = path
  }

  /** Lists the runs, the newest first. @throws MurmurError `STORAGE_FAILED` */
  async runs(): Promise<readonly RecordedRun[]> {
    if (!this.#looking || this.#clock.now() > this.#freshUntil) {
      const begin = this.#clock.now()
      this.#freshUntil = Number.POSITIVE_INFINITY // one look at a time
      this.#looking = this.#look().finally(() => {
        const now = this.#clock.now()
        this.#freshUntil = now + Math.max(FRESH_MS, FRESH_TIMES * (now - begin))
      })
    }
    return await this.#looking
  }

  /** Finds a run by its id, or by a peer's folder, which was its id for as long as only that peer had records. */
  async run(id: string): Promise<RecordedRun | undefined> {
    const runs = await this.runs()
    return runs.find(({ summary }) => summary.id === id) ?? runs.find(({ folders }) => folders.includes(id))
  }

  async list(): Promise<RunList> {
    return { directory: this.#path, runs: (await this.runs()).map(({ summary }) => summary) }
  }

  async #look(): Promise<readonly RecordedRun[]> {
    const files = await findEventFiles(this.#path)
    const digests = await Promise.all(files.map(({ path }) => this.#digestOf(path)))
    const records = files.flatMap((file, i): PeerRecords[] => (digests[i] ? [{ file, digest: digests[i] }] : []))
    const runs = await Promise.all(groupRecords(records).map(group => this.#describe(group, folderOf(group, records))))
    const folders = new Map(runs.map(({ summary }) => [summary.run, summary.id]))
    return runs
      .map(run => {
        const { parent } = run.summary
        return { ...run, summary: { ...run.summary, parent: folders.get(parent ?? '') ?? parent } }
      })
      .sort((one, other) => other.summary.from - one.summary.from)
  }

  async #digestOf(path: string): Promise<PeerDigest | undefined> {
    const { size = 0, mtimeMs } = (await fileStatus(path)) ?? {}
    const version = `${size} ${mtimeMs}`
    const known = this.#digests.get(path)
    if (known?.version === version) return known.digest
    const latest = await readPeerDigest(path, size)
    // A file that begins at another time is another run's, whose folder has taken the place of the known one.
    const earlier = known?.digest?.from === latest?.from ? known?.digest : undefined
    const digest = latest && {
      ...latest,
      done: latest.done ?? earlier?.done,
      peers: new Set([...latest.peers, ...(earlier?.peers ?? [])]),
    }
    this.#digests.set(path, { version, digest })
    return digest
  }

  async #describe(group: readonly PeerRecords[], folder: string): Promise<RecordedRun> {
    const { file } = group[0]!
    const specification = await this.#specificationOf(file)
    const id = folder === '' ? basename(resolve(this.#path)) : folder
    return {
      summary: this.#summarize(id, group, specification),
      directory: resolve(this.#path, commonFolder(group)),
      folders: group.map(({ file }) => file.folder),
      files: filesOf(group),
      specification,
    }
  }

  #summarize(id: string, group: readonly PeerRecords[], specification: ShownSpecification | undefined): RunSummary {
    const digests = group.map(({ digest }) => digest)
    // A peer that was lost early would spoil the result of those that finished.
    const ended = digests.filter(({ stopped }) => stopped)
    const losses = (ended.length > 0 ? ended : digests).flatMap(({ validationLoss }) => validationLoss ?? [])
    const { name, steps, tokens, parent } = specification ?? {}
    // Hosts of later stages count no tokens, and an update for every batch that they get.
    const reading = digests.filter(digest => digest.tokens > 0)
    const furthest = Math.max(...(reading.length > 0 ? reading : digests).map(digest => digest.step))
    const step = specification?.stages || specification?.slices ? Math.min(furthest, steps ?? Infinity) : furthest
    const [made, length] =
      tokens === undefined ? [step, steps] : [Math.max(...digests.map(({ swarmTokens }) => swarmTokens)), tokens]
    const reported = digests.flatMap(({ done }) => done ?? [])
    const summary = {
      from: Math.min(...digests.map(({ from }) => from)),
      to: Math.max(...digests.map(({ to }) => to)),
      step,
      totalSteps: steps === undefined ? null : Math.max(steps, step),
      done: length !== undefined ? Math.min(1, made / length) : reported.length > 0 ? Math.max(...reported) : null,
    }
    return {
      id,
      run: group[0]!.file.run ?? null,
      name: name ?? null,
      state: this.#stateOf(digests, summary),
      ...summary,
      peers: new Set(digests.flatMap(({ peers }) => [...peers])).size,
      tokens: digests.reduce((sum, { tokens }) => sum + tokens, 0),
      unit: dataUnit(specification),
      validationLoss: losses.length > 0 ? losses.reduce((sum, loss) => sum + loss, 0) / losses.length : null,
      parent: parent ?? null,
    }
  }

  #stateOf(digests: readonly PeerDigest[], { done }: { done: number | null }): RunState {
    const now = this.#clock.date()
    if (digests.some(({ stopped, to }) => !stopped && now - to < OVER_MS)) return 'live'
    return done === 1 || digests.some(({ hasResult }) => hasResult) ? 'finished' : 'interrupted'
  }

  /** Reads a run's specification as it stands in its file, so that one that another version wrote is shown too. */
  async #specificationOf({ path, run }: EventFile): Promise<ShownSpecification | undefined> {
    const key = `${path} ${run}`
    if (!this.#specifications.has(key)) this.#specifications.set(key, await readShownSpecification(path))
    return this.#specifications.get(key)
  }
}
