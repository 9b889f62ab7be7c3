import { FIRST_POOLED_STEP } from '../../compute/optim/pooling.ts'
import { MOMENT_FLOOR } from '../../compute/replica/replica-moments.ts'
import { discard } from '../../core/debug-log.ts'
import type { Frames } from '../../core/frames/frames.ts'
import { normsForSgd, type StepScaling } from '../../core/model/step-scaling.ts'
import { abortable } from '../../core/time/deadline.ts'
import type { Moments, SparseCall, SumName, SumOutcome } from '../../core/vectors/parameters.ts'
import type {
  ExternalEvaluation,
  ExternalStep,
  ExternalTrainer,
  LoopListener,
} from '../../peer/external/external-trainer.ts'
import type { LoopNews, LoopNotes } from '../../peer/member/vitals.ts'
import { elements } from '../../pretrained/huggingface/safetensors.ts'
import {
  type AnnouncedTrainer,
  clientMessageSchema,
  MAX_SHARED,
  MAX_VALUES,
  type OptimizerNews,
  type PeerMessage,
  type PeerRequest,
} from './protocol.ts'

interface Payloads {
  sent?: ArrayBufferView
  /** Receives the reply's payload. If its length is not known beforehand, this returns an array of so many bytes. */
  into?: ArrayBufferView | ((bytes: number) => ArrayBufferView) | undefined
}

type Steps = Parameters<ExternalTrainer['run']>[0]

interface Running extends Steps {
  onStep(step: ExternalStep): void
  end(): void
}

/**
 * The peer's proxy for the training loop of the program that started this process, such as a PyTorch script. It turns
 * calls into the messages of docs/reference/external-trainers.md. `evaluate`, `siteState` and `queueSparse` exist
 * only if the program has announced them.
 */
export class RemoteTrainer implements ExternalTrainer {
  readonly tensors: ExternalTrainer['tensors']
  readonly constants: ExternalTrainer['constants']
  readonly fixed: ExternalTrainer['fixed']
  readonly labels: ExternalTrainer['labels']
  readonly features: ExternalTrainer['features']
  readonly tokens: ExternalTrainer['tokens']
  readonly chatTemplate: ExternalTrainer['chatTemplate']
  readonly settings: ExternalTrainer['settings']
  readonly unsaved: ExternalTrainer['unsaved']
  readonly baseConfig: ExternalTrainer['baseConfig']
  readonly backend: ExternalTrainer['backend']
  readonly base: ExternalTrainer['base']
  readonly totalParameters: ExternalTrainer['totalParameters']
  readonly progress: ExternalTrainer['progress']
  readonly evaluate: ExternalTrainer['evaluate']
  readonly plan: ExternalTrainer['plan']
  readonly rounded: AnnouncedTrainer['rounded']
  readonly gradients: ExternalTrainer['gradients']
  readonly siteState: ExternalTrainer['siteState']
  readonly queueSparse: ExternalTrainer['queueSparse']
  readonly evaluatesFirst = true
  readonly stepsWhenReady = true
  /** Called when the program withdraws its site for good. */
  onLeave: (() => Promise<void>) | undefined
  readonly #frames: Frames<PeerMessage>
  readonly #lost = new AbortController()
  /** Fires when the loop has ended without the final mean, and so answers nothing that waits for the end of a step. */
  readonly #stopped = new AbortController()
  readonly #awaited = new Map<number, { into: Payloads['into']; resolve(reply: ExternalEvaluation): void }>()
  /** Resolves each call of `queueSparse` that the loop has not answered yet. */
  readonly #sparseCalls = new Map<number, (answer: SparseCall) => void>()
  #peer: LoopListener | undefined
  /** Everything that the loop has noted about itself. Notes may come before the peer has opened the run. */
  readonly #notes: LoopNotes = {}
  /** Counts the models that the loop was given. What it says about an earlier one is out of date. */
  #model = 0
  /** The pending news for the optimizer. It is present while the loop is being given another model. */
  #replacing: OptimizerNews | undefined
  /** The loop's step, as far as the peer knows. It is undefined until the peer is ready. */
  #step: number | undefined
  /** The last step that the loop has reported since `run` was called, which may be after that has resolved. */
  #made: number | undefined
  #isSecure = false
  #nextId = 0
  #running: Running | undefined
  #isFinished = false
  #gradient: Float32Array | undefined

  /** @param onStop called when the program asks the peer to leave without the final mean */
  constructor(frames: Frames<PeerMessage>, announced: AnnouncedTrainer, onStop: () => void) {
    this.#frames = frames
    this.tensors = announced.tensors
    this.constants = announced.constants
    this.fixed = announced.fixed
    this.labels = announced.labels
    this.features = announced.features
    this.tokens = announced.tokens
    this.chatTemplate = announced.chatTemplate
    this.settings = announced.settings
    this.unsaved = announced.unsaved
    this.baseConfig = announced.baseConfig
    this.backend = announced.backend
    this.base = announced.base
    this.totalParameters = announced.totalParameters
    this.progress = announced.progress
    this.plan = announced.plan
    this.rounded = announced.rounded
    this.gradients = announced.gradients
    this.#note({ validatesItself: announced.validatesItself, sharedMetrics: announced.sharedMetrics })
    if (announced.keepsState) {
      // A request fails only when the program is gone, which `lost` reports.
      const ask = async (request: PeerRequest): Promise<void> => void (await this.#ask(request).catch(() => {}))
      // `load` does not wait for the reply: the loop answers only once it is ready, which a rollback may precede.
      this.siteState = {
        save: folder => ask({ type: 'save-state', folder }),
        load: async folder => void ask({ type: 'load-state', folder }),
      }
    }
    if (announced.sparse) this.queueSparse = call => this.#queueSparse(call)
    if (announced.evaluates) this.evaluate = (signal = this.lost) => abortable(this.#ask({ type: 'evaluate' }), signal)
    this.#listen(onStop).catch((error: unknown) => this.#lost.abort(error))
  }

  /** Fires when the program has ended or broken the protocol. */
  get lost(): AbortSignal {
    return this.#lost.signal
  }

  connect(peer: LoopListener): void {
    this.#peer = peer
    peer.note(this.#notes)
  }

  async read(start: number, values: Float32Array): Promise<void> {
    for (const [offset, into] of this.#chunks(start, values))
      await this.#ask({ type: 'read', offset, length: into.length }, { into })
  }

  async add(start: number, delta: Float32Array, scale: number): Promise<void> {
    for (const [offset, sent] of this.#chunks(start, delta)) await this.#ask({ type: 'add', offset, scale }, { sent })
  }

  async write(start: number, values: Float32Array): Promise<void> {
    if (!this.#running && this.#step !== undefined) this.#replace({})
    for (const [offset, sent] of this.#chunks(start, values)) await this.#ask({ type: 'write', offset }, { sent })
  }

  async readMoment(moment: keyof Moments, start: number, values: Float32Array): Promise<void> {
    for (const [offset, into] of this.#chunks(start, values))
      await this.#ask({ type: 'read-moment', moment, offset, length: into.length }, { into })
  }

  async mixMoment(moment: keyof Moments, start: number, values: Float32Array, share: number): Promise<void> {
    for (const [offset, sent] of this.#chunks(start, values))
      await this.#ask({ type: 'mix-moment', moment, offset, share }, { sent })
  }

  async addMoment(moment: keyof Moments, start: number, delta: Float32Array): Promise<void> {
    for (const [offset, sent] of this.#chunks(start, delta))
      await this.#ask({ type: 'add-moment', moment, offset, ...MOMENT_FLOOR }, { sent })
  }

  scaleSteps(scaling: StepScaling): void {
    const rules = { sgdNorms: normsForSgd(scaling.norms), firstPooledStep: FIRST_POOLED_STEP }
    this.#frames.send({ type: 'scaling', ...scaling, ...rules })
  }

  recover(): void {
    this.#replace({ reset: true })
  }

  onMoments(momentSteps: number): void {
    this.#replace({ momentSteps })
  }

  /** The reply only frees the shared memory. The answer is a message of its own, since it waits for the step's end. */
  async #queueSparse({ fields, bytes }: SparseCall): Promise<{ answer: Promise<SparseCall> }> {
    const call = this.#nextId++
    const answer = new Promise<SparseCall>(resolve => this.#sparseCalls.set(call, resolve))
    await this.#ask({ type: 'sparse', call, fields }, { sent: bytes })
    return { answer: abortable(answer, this.lost) }
  }

  onFixed(data: Record<string, string>): void {
    this.#frames.send({ type: 'fixed', data })
  }

  onNews(news: LoopNews): void {
    this.#frames.send({ type: 'news', ...news })
  }

  onReady(...[step, run]: Parameters<NonNullable<ExternalTrainer['onReady']>>): void {
    this.#isSecure = run?.isSecure === true
    this.#release(step)
    this.#frames.send({
      type: 'ready',
      step,
      ...(run?.averagesGradients && { gradients: true }),
      ...(run?.isSparse && { sparse: true }),
      ...(run?.isPairwise && { pairwise: true }),
      ...(run?.isSecure && { secure: true }),
    })
  }

  /**
   * Tells the loop to hold while its model is replaced, so that it does not train on half of one. `#release` ends that.
   */
  #replace(news: OptimizerNews): void {
    if (!this.#replacing) this.#frames.send({ type: 'hold', id: ++this.#model })
    this.#replacing = { ...this.#replacing, ...news }
  }

  /**
   * Tells a held loop that its new model is complete. Unless the peer has moved the step, the loop goes on from its
   * own, which may be a little ahead.
   */
  #release(step: number): void {
    const hasMoved = (this.#step ?? step) !== step
    if (hasMoved) this.#replace({})
    if (this.#replacing)
      this.#frames.send({ type: 'model', id: this.#model, ...(hasMoved && { step }), ...this.#replacing })
    this.#replacing = undefined
    this.#step = step
  }

  async run(steps: Steps, onStep: Running['onStep'], signal: AbortSignal): Promise<void> {
    if (this.#isFinished || signal.aborted) return
    const { promise, resolve } = Promise.withResolvers<void>()
    const end = (): void => {
      this.#running = undefined
      signal.removeEventListener('abort', end)
      resolve()
    }
    signal.addEventListener('abort', end)
    this.#release(steps.from)
    this.#made = undefined
    this.#running = { ...steps, onStep, end }
    this.#permit(steps.until)
    await abortable(promise, this.lost)
  }

  /** Asks the loop to rest soon. */
  pause(): void {
    if (this.#running) this.#shorten(this.#running).catch(() => {}) // `lost` reports the failure
  }

  /**
   * Lowers the step limit of a run to just ahead of the loop. The loop may pass a new limit before it hears of it. It
   * has heard when it answers a later `ping`, and the next step may be under way by then, so the limit holds if it is
   * still two steps ahead. Otherwise this tries again with twice the margin.
   */
  async #shorten(running: Running): Promise<void> {
    for (let margin = 2; running === this.#running; margin *= 2) {
      const until = Math.min(running.until, this.#step! + margin)
      this.#permit(until)
      if (until === running.until) return
      await this.#ask({ type: 'ping' })
      if (this.#step! + 2 > until) continue
      running.until = until
      return
    }
  }

  async halt(signal: AbortSignal): Promise<number | undefined> {
    if (!this.#stopped.signal.aborted) {
      this.#replace({})
      await abortable(this.#askLoop({ type: 'rest' }), signal).catch(discard('waiting for the end of a step'))
    }
    return this.#made
  }

  async onCheckpoint(step: number, { isReplaced }: { isReplaced: boolean }): Promise<void> {
    // The loop must first give its optimizer the state that goes with the new model.
    if (isReplaced && !this.#isFinished) this.#release(step)
    await this.#askLoop({ type: 'checkpoint', step })
  }

  /** Sends a request, and waits for the reply. Also resolves when the loop has stopped or died. */
  async #askLoop(request: PeerRequest): Promise<void> {
    await abortable(this.#ask(request), this.#stopped.signal).catch(discard('asking the loop'))
  }

  #permit(until: number): void {
    this.#frames.send({ type: 'run', until: until === Infinity ? null : until, model: this.#model })
  }

  /**
   * Replaces the loop's gradient by the average of all sites. The loop waits for the answer, so it also gets one when
   * training is over. In a secure run its gradient then becomes zero.
   */
  async #average(id: number, name: SumName | undefined): Promise<void> {
    const outcomes: SumOutcome[] = []
    const average =
      this.#running?.averageGradient ?? (this.#isSecure && (async (own: Float32Array) => void own.fill(0)))
    if (average) {
      this.#gradient ??= new Float32Array(this.tensors.reduce((sum, { shape }) => sum + elements(shape), 0))
      for (const [offset, into] of this.#chunks(0, this.#gradient))
        await this.#ask({ type: 'read-gradient', offset, length: into.length }, { into })
      await average(this.#gradient, { name, onOutcome: outcome => outcomes.push(outcome) })
      for (const [offset, sent] of this.#chunks(0, this.#gradient))
        await this.#ask({ type: 'write-gradient', offset }, { sent })
    }
    this.#frames.send({ type: 'averaged', id, ...(outcomes[0]?.isSkipped && { skipped: true }) })
  }

  #note(notes: LoopNotes): void {
    Object.assign(this.#notes, notes)
    this.#peer?.note(notes)
  }

  /** Sends a request with its payload, and waits for the reply. */
  async #ask(request: PeerRequest, { into, sent }: Payloads = {}): Promise<ExternalEvaluation> {
    this.lost.throwIfAborted()
    const id = this.#nextId++
    const replyBytes = typeof into === 'function' ? Infinity : (into?.byteLength ?? 0)
    const reply = new Promise<ExternalEvaluation>(resolve => this.#awaited.set(id, { into, resolve }))
    return await this.#frames.ask({ ...request, id }, { payload: sent, replyBytes }, () => abortable(reply, this.lost))
  }

  *#chunks(offset: number, values: Float32Array): Generator<[offset: number, values: Float32Array]> {
    const most = this.#frames.memory ? MAX_SHARED : MAX_VALUES
    for (let at = 0; at < values.length; at += most) yield [offset + at, values.subarray(at, at + most)]
  }

  async #listen(onStop: () => void): Promise<never> {
    for (;;) {
      let answered: Uint8Array | undefined
      const message = await this.#frames.receive(clientMessageSchema, (message, bytes) => {
        if (message.type === 'sparse' && this.#sparseCalls.has(message.call)) {
          answered = Buffer.allocUnsafeSlow(bytes)
          return [answered]
        }
        const into = message.type === 'reply' && this.#awaited.get(message.id)?.into
        return into ? [typeof into === 'function' ? into(bytes) : into] : []
      })
      switch (message.type) {
        case 'reply':
          this.#awaited.get(message.id)?.resolve(message)
          this.#awaited.delete(message.id)
          break
        case 'sparse':
          this.#sparseCalls.get(message.call)?.({ fields: message.fields, bytes: answered! })
          this.#sparseCalls.delete(message.call)
          break
        case 'step':
          this.#made = message.step
          if (!this.#running || message.model !== this.#model) break
          this.#step = message.step
          this.#running.onStep(message)
          if (this.#running && message.step >= this.#running.until) this.#running.end()
          break
        case 'discard':
          if (message.model === this.#model) this.#peer?.discard(message.cause)
          break
        case 'fingerprint':
          this.#note({ fingerprint: message.fingerprint })
          break
        case 'propose-stop':
          this.#note({ wantsToStop: true })
          this.#frames.send({ type: 'proposed' })
          break
        case 'follow-steps':
          this.#note({ followsSteps: true })
          break
        case 'lengthens':
          this.#note({ lengthens: message.lengthens, lengthenedTo: message.steps })
          break
        case 'classes':
          this.#note({ classes: message.classes })
          break
        case 'logged':
          this.#note({ logged: message.logged })
          break
        case 'criterion':
          this.#note({ criterion: message.criterion, lacksLoss: message.lacksLoss })
          break
        case 'validated': {
          const { step, loss, metrics, id } = message
          const release = id === undefined ? undefined : () => this.#frames.send({ type: 'noted', id })
          if (this.#peer) this.#peer.validated({ step, loss, metrics }, release)
          else release?.()
          break
        }
        case 'private':
          this.#note({ isPrivate: true })
          break
        case 'gradient':
          this.#average(message.id, message.name).catch((error: unknown) => this.#lost.abort(error))
          break
        case 'finish':
          this.#isFinished = true
          this.#running?.end()
          break
        case 'leave':
          await this.onLeave?.()
          break
        case 'stop':
          this.#stopped.abort('the loop has stopped')
          onStop()
      }
    }
  }
}
