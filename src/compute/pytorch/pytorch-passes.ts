import { sequencesOf } from '../data/examples/example.ts'
import { examplesOf } from '../data/examples/example-batch.ts'
import type { Batch, Measurement } from '../engine/engine.ts'
import type { LoadedBase } from './load-base.ts'
import type { PythonWorker, RequestInit } from './python-worker.ts'

/** The examples of one request to a GPU. The worker divides them into passes by a budget of tokens. */
const SCORED_TOGETHER = 256

interface PytorchPassesInit {
  /** Length of a window of text. */
  context: number
  threads: number
  onWarning(message: string): void
}

interface PassReply {
  /** Present if the worker has had to change how it fits the model into memory, which `summary` then describes. */
  notice?: string
  summary?: string
  /** The time in which the worker tried faster ways of computing. */
  rehearsedMs?: number
}

/** Sends batches to a Python worker that has loaded a whole base. */
export class PytorchPasses {
  readonly worker: PythonWorker
  readonly threads: number
  /** See `Replica.scoredTogether`. */
  readonly scoredTogether: number | undefined
  /** One line on the device and on how the model fits. */
  summary: string
  rehearsedMs = 0
  readonly #init: PytorchPassesInit

  constructor({ worker, summary, isAccelerated }: LoadedBase, init: PytorchPassesInit) {
    this.worker = worker
    this.threads = init.threads
    this.scoredTogether = isAccelerated ? SCORED_TOGETHER : undefined
    this.summary = summary
    this.#init = init
  }

  /** Returns the values of the worker's reply. */
  async compute(task: string, batch: Batch, fields: object, init?: RequestInit): Promise<Float32Array> {
    // Under privacy, the worker clips the sequences of one record together.
    const examples = examplesOf(batch, this.#init.context).flatMap((example, record) =>
      sequencesOf(example).map(sequence => ({ ...sequence, ...(example.cuts && { record }) })),
    )
    const reply = await this.worker.request<PassReply>(task, { examples, ...fields }, init)
    this.summary = reply.summary ?? this.summary
    this.rehearsedMs += reply.rehearsedMs ?? 0
    if (reply.notice) this.#init.onWarning(reply.notice)
    return reply.values
  }

  async measure(task: string, batch: Batch, fields: object, init?: RequestInit): Promise<Measurement> {
    const hasAnswers = !batch.inputs
    const [loss, accuracy, ...best] = await this.compute(task, batch, { ...fields, best: hasAnswers }, init)
    return { loss: loss!, metrics: { accuracy: accuracy! }, ...(hasAnswers && { best }) }
  }

  /** Computes a batch, and discards the result. */
  async rehearse(batch: Batch, trains: boolean): Promise<void> {
    await this.compute(trains ? 'gradients' : 'evaluate', batch, {})
  }
}
