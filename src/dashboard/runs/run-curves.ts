import type { Curves } from '../api/curves.ts'
import { FileLog, type FilesPosition } from '../sources/file-log.ts'
import { CurveBuckets } from '../timeline/curve-buckets.ts'
import type { RecordedRun } from './runs-directory.ts'

/** The curves of one run without the rest that a dashboard keeps: a comparison may need many of them. */
export class RunCurves {
  readonly #log = new FileLog()
  readonly #buckets = new CurveBuckets()
  #position: FilesPosition = new Map()
  #reading: Promise<void> = Promise.resolve()

  /** Reads what was recorded since the last call. @throws MurmurError `STORAGE_FAILED`; the signal's reason */
  async upToNow({ files }: RecordedRun, signal: AbortSignal): Promise<Curves> {
    for (const { path } of files) this.#log.addFile(path)
    // Reads take turns. An earlier one's failure has reached its own caller.
    this.#reading = this.#reading.catch(() => {}).then(() => this.#readOn(signal))
    await this.#reading
    return this.#buckets.curves()
  }

  async #readOn(signal: AbortSignal): Promise<void> {
    for await (const { observations, position } of this.#log.readAll(this.#position, signal)) {
      for (const observation of observations) this.#buckets.add(observation)
      this.#position = position
    }
  }
}
