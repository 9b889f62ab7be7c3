import { hasLabelSkew } from '../../compute/data/partitions/peer-partition.ts'
import type { Trainer } from '../../compute/trainer/trainer.ts'
import type { Telemetry } from '../../core/events/telemetry.ts'
import { processorTime } from '../../core/machine/processor-time.ts'
import { random } from '../../core/math/random.ts'
import { answerNeeded } from '../../core/question.ts'
import { type Clock, stopwatch, systemClock } from '../../core/time/clock.ts'
import type { Status } from '../../network/membership/status.ts'
import type { PeerId } from '../../network/transport.ts'
import type { SwarmMemberInit } from '../../peer/member/swarm-member.ts'
import { createPeer } from '../../peer/peer.ts'
import { serveJoiners } from '../../peer/starting/joining/serve-joiners.ts'
import { takePartition } from '../../peer/starting/joining/take-partition.ts'
import { openTrainer } from '../../peer/starting/setup/open-trainer.ts'
import type { Invitation } from '../../run/access/invitation.ts'
import type { CheckpointStore } from '../../run/checkpoint/checkpoint-store.ts'
import { trainerConfig } from '../../run/model/trainer-settings.ts'
import { runId } from '../../run/specification/run-id.ts'
import type { JoinSettings } from '../api/page-protocol.ts'
import { SampleWriter } from './sample-writer.ts'
import { reachSwarm, type SwarmPlace } from './swarm-place.ts'
import { ABOUT_FILES } from './what-travels.ts'

export interface PageRunInit {
  invitation: Invitation
  /** See `claimIdentity`. */
  identity: string | undefined
  settings: JoinSettings
  /** The files that the page trains on: those of the settings, or else the run's text. */
  files: readonly File[]
  telemetry: Telemetry
  onStatus(peer: PeerId, status: Status): void
}

/**
 * A page's part in a run. It may stay in the swarm several times: the trainer remains, and what the swarm has done meanwhile is
 * caught up on.
 */
export class PageRun {
  readonly #init: PageRunInit
  #partition: number | undefined
  #trainer: Trainer | undefined
  #writer: Promise<SampleWriter | undefined> | undefined
  /** How far the page had come when it last left the swarm. */
  #resumed: SwarmMemberInit['resumed']

  constructor(init: PageRunInit) {
    this.#init = init
  }

  /** Trains with the swarm until the run is over or the signal fires, and leaves politely. Sleep only interrupts it. */
  async train(signal: AbortSignal): Promise<void> {
    while (await this.#stay(signal));
  }

  /**
   * Continues a text with the newest parameters.
   * @param count the most tokens to generate
   * @returns undefined before training begins, while another text is being written, and for a model that does not write
   */
  async write(prompt: string, count: number, signal: AbortSignal): Promise<string | undefined> {
    return await (await this.#writer)?.write(prompt, count, signal)
  }

  async close(): Promise<void> {
    try {
      await this.#writer?.then(writer => writer?.close())
    } finally {
      await this.#trainer?.close()
    }
  }

  /**
   * Joins the swarm and trains until that ends.
   * @returns whether the page slept, so that the others have given this peer up, and went on without it
   */
  async #stay(signal: AbortSignal): Promise<boolean> {
    await using resources = new AsyncDisposableStack()
    const { invitation, identity, settings, telemetry, onStatus } = this.#init
    const place = await reachSwarm(invitation, identity, resources, signal)
    const { transport, introducer, specification, tokenizer, excluded } = place
    if (settings.files.length > 0 && !this.#trainer) {
      const { fileQuestions } = await import('./file-questions.ts')
      const questions = await fileQuestions(settings, invitation, specification.data, signal)
      if (questions.length > 0) throw answerNeeded(...questions)
    }
    const over = new AbortController()
    resources.defer(() => over.abort())
    this.#partition = await takePartition(
      { transport, clock: systemClock, telemetry },
      { run: runId(specification), count: specification.data.partitions, fixed: this.#partition },
      AbortSignal.any([signal, over.signal]),
    )
    this.#trainer ??= await this.#openTrainer(place, this.#partition, signal)
    // If no samples can be written, training goes on without them.
    this.#writer ??= SampleWriter.open(specification, this.#trainer, tokenizer).catch(() => undefined)
    // Opening it blocks this thread, on a phone for seconds, in which the swarm would wait for this peer's answers.
    await this.#writer
    await serveJoiners({
      transport,
      specification,
      tokenizer,
      own: () => ({ memory: 0, tokensPerSecond: null }),
    })
    const slept = new AbortController()
    const watching = awakened(systemClock, 1000 * specification.heartbeat.timeout, over.signal)
    watching.then(
      () => slept.abort(),
      () => {}, // the page has left the swarm, which ends the watch
    )
    const components = {
      transport,
      trainer: this.#trainer,
      checkpoints: this.#checkpoints,
      clock: systemClock,
      processorTime,
      telemetry,
      onStatus,
    }
    const { name, files, sharesScores } = settings
    const withholds = files.length > 0 && !sharesScores ? ABOUT_FILES : []
    const peer = createPeer(
      { ...components, random: random(transport.id) },
      { specification, introducer, resumed: this.#resumed, joins: true, isVolunteer: true, name, withholds },
    )
    await peer.run(AbortSignal.any([signal, slept.signal, excluded]))
    excluded.throwIfAborted()
    return slept.signal.aborted && !signal.aborted
  }

  async #openTrainer(
    { specification, transport, tokenizer }: SwarmPlace,
    partition: number,
    signal: AbortSignal,
  ): Promise<Trainer> {
    const { settings, files, telemetry } = this.#init
    const { backend, threads, microBatches } = settings
    const { data } = specification
    // Nobody else has a volunteer's files, so there is nobody to divide them with.
    const isWhole = settings.files.length > 0 && !hasLabelSkew(data)
    const share = isWhole
      ? { specification: { ...specification, data: { ...data, partitions: 1 } }, partition: 0 }
      : { specification, partition }
    const role = { ...share, stream: transport.id, tokenizerContent: tokenizer }
    const compute = { backend, threads, microBatches }
    const reading = { redaction: { replace: settings.redacts === true } }
    const trainer = await openTrainer(trainerConfig(role, { files, compute, reading }), telemetry, signal)
    try {
      await warmUp(trainer, signal)
    } catch (error) {
      await trainer.close()
      throw error
    }
    return trainer
  }

  /**
   * Holds only the position, in memory: the parameters are the trainer's, and a page that returns later gets the
   * swarm's.
   */
  readonly #checkpoints: CheckpointStore = {
    write: async ({ step, tokens, othersTokens, hosts }) => {
      this.#resumed = { step, tokens, othersTokens, hosts }
      return { path: '', bytes: 0 }
    },
  }
}

/**
 * Makes one step before joining, because a browser compiles a model when it first runs, and partners would wait seconds
 * for that. The parameters of the swarm replace what this step learns.
 */
async function warmUp(trainer: Trainer, signal: AbortSignal): Promise<void> {
  await trainer.run(1, () => {}, signal)
  await trainer.evaluate(signal)
}

const LOOK_MS = 1000

/** Resolves once this thread has stood still for longer than `ms`, because its machine or its page slept. */
async function awakened(clock: Clock, ms: number, signal: AbortSignal): Promise<void> {
  for (let gap = 0; gap <= ms; ) {
    const elapsed = stopwatch(clock)
    await clock.sleep(LOOK_MS, signal)
    gap = elapsed() - LOOK_MS
  }
}
