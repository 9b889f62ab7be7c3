import { rm } from 'node:fs/promises'
import { failedTo } from '../core/files/storage.ts'
import { type EventFile, openEventFile } from '../peer/training/report/tensorboard.ts'
import type { CellSample } from './cell-record.ts'

/** Writes a cell's samples for TensorBoard. Its steps are the tokens of all peers, so that arms compare at equal data. */
export class CellCurves implements AsyncDisposable {
  readonly #file: EventFile
  readonly #set: string
  #written = 0

  private constructor(file: EventFile, set: string) {
    this.#file = file
    this.#set = set
  }

  /**
   * Opens the curves of a cell, in place of those that an interrupted attempt has left.
   * @param set the name of the scored examples, with which the tags of scores begin
   * @throws MurmurError `STORAGE_FAILED`
   */
  static async open(folder: string, set: string, onError: (error: unknown) => void): Promise<CellCurves> {
    await rm(folder, { recursive: true, force: true }).catch(failedTo('replace', folder))
    return new CellCurves(await openEventFile(folder, onError), set)
  }

  add(sample: CellSample): void {
    const { tokens, time, bytes, rounds, lossMean, metrics, lossOfWorstPeer, consensusDistance, trainingLoss } = sample
    const scores = Object.entries({ ...metrics, loss: lossMean, worst_peer_loss: lossOfWorstPeer })
    this.#file.add(Date.now(), Math.round(tokens), [
      ...scores.map(([name, value]) => [`${this.#set}/${name}`, value] as const),
      ['train/loss', trainingLoss],
      ['swarm/consensus_distance', consensusDistance],
      ['cost/seconds', time],
      ['cost/bytes', bytes],
      ['cost/averaging_rounds', rounds],
    ])
    this.#written += 1
  }

  /** Adds those of a finished cell's samples that are not written yet. Real processes have theirs only at the end. */
  complete(samples: readonly CellSample[]): void {
    for (const sample of samples.slice(this.#written)) this.add(sample)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#file[Symbol.asyncDispose]()
  }
}
