import { MurmurError } from '../../../core/errors.ts'
import type { Received } from '../../../core/files/partial-file.ts'
import { settledDeadline, withDeadline } from '../../../core/time/deadline.ts'
import { streamClock } from '../../../core/time/progress-clock.ts'
import type { Channel, PeerId } from '../../../network/transport.ts'
import type { ModelFile } from '../../../run/specification/model-file-settings.ts'
import { Sources, type SourcesComponents, type Wanted } from '../sources.ts'
import { ANSWER_TIMEOUT, MODEL_PROTOCOL, modelMessages, PIECE, transferTimeout } from './model-protocol.ts'

export interface FetchModelInit {
  model: ModelFile
  /** The file to append to. What an earlier attempt has left there stays. */
  into: Received
  /** Called thousands of times, with the number of bytes that are there. */
  onProgress(done: number): void
}

/**
 * Fetches a model's file from peers of its run, and checks its hash. When a source dies, the next one continues.
 * @throws MurmurError `MODEL_MISSING` if no peer can send it; whatever `into` throws; the signal's reason
 */
export async function fetchModel(
  components: SourcesComponents,
  init: FetchModelInit,
  signal: AbortSignal,
): Promise<void> {
  await new ModelFetch(components, init).run(signal)
}

class ModelFetch implements Wanted {
  readonly protocol = MODEL_PROTOCOL.id
  readonly #components: SourcesComponents
  readonly #init: FetchModelInit
  readonly #sources: Sources
  /** The peers that sent the bytes in the file. `undefined` stands for an earlier attempt. */
  readonly #senders = new Set<PeerId | undefined>()
  /**
   * Whether the file may come from several peers. After a wrong hash each source sends the whole file, so that the one
   * that lies is found.
   */
  #mayMix = true

  constructor(components: SourcesComponents, init: FetchModelInit) {
    this.#components = components
    this.#init = init
    this.#sources = new Sources(components, this)
  }

  async run(signal: AbortSignal): Promise<void> {
    const { model, into } = this.#init
    if (into.length > 0) this.#senders.add(undefined)
    if (into.length >= model.bytes) await this.#check(signal)
    if (this.missing() === 0 || (await this.#sources.takeAll(signal))) return
    if (this.#sources.versionConflict) throw this.#sources.versionConflict
    const reasons = this.#sources.failures.map(({ reason }) => reason).join('; ') || 'no live peers'
    throw new MurmurError({
      code: 'MODEL_MISSING',
      message: `No peer could send the model ${model.file}: ${reasons}`,
      details: { sha256: model.sha256, failures: this.#sources.failures.slice(-16) },
    })
  }

  missing(): number {
    const { model, into } = this.#init
    return model.bytes - into.length
  }

  async takeFrom(channel: Channel, signal: AbortSignal): Promise<'taken' | 'busy'> {
    if (!this.#mayMix && !this.#senders.has(channel.peer)) await this.#begin()
    while (this.missing() > 0) {
      const bytes = await this.#ask(channel, signal)
      if (bytes === 'busy') return 'busy'
      this.#senders.add(channel.peer)
      const progress = streamClock(this.#components.clock, channel)
      await settledDeadline(progress, transferTimeout(bytes), `a model from ${channel.peer}`, signal, inner =>
        this.#takePiece(channel, bytes, inner),
      )
    }
    await this.#check(signal)
    return 'taken'
  }

  async #ask(channel: Channel, signal: AbortSignal): Promise<number | 'busy'> {
    const { clock } = this.#components
    const { model, into } = this.#init
    const want = { type: 'want', sha256: model.sha256, begin: into.length } as const
    const answer = await withDeadline(
      clock,
      ANSWER_TIMEOUT,
      `asking ${channel.peer} for a model`,
      signal,
      async inner => {
        await modelMessages.send(channel, want, inner)
        return await modelMessages.receive(channel, ['piece', 'refused'], inner)
      },
    )
    if (answer.type === 'refused') {
      if (answer.reason === 'busy') return 'busy'
      throw invalid(`Peer ${channel.peer} has no copy that it may pass on`)
    }
    const expected = Math.min(PIECE, this.missing())
    if (answer.bytes === expected) return expected
    throw invalid(`Expected from peer ${channel.peer} ${expected} bytes of the model, got ${answer.bytes}`)
  }

  async #takePiece(channel: Channel, bytes: number, signal: AbortSignal): Promise<void> {
    const { into, onProgress } = this.#init
    for await (const chunk of channel.receiveBulk(bytes, signal)) {
      await into.append(chunk)
      onProgress(into.length)
    }
  }

  /**
   * Checks the file's hash, and empties the file if it is wrong.
   * @throws MurmurError if the file is wrong, and one peer has sent all of it
   */
  async #check(signal: AbortSignal): Promise<void> {
    const { into, model } = this.#init
    const found = await into.hash(signal)
    if (found === model.sha256) return
    const [first, ...others] = this.#senders
    await this.#begin()
    this.#mayMix = false
    if (first !== undefined && others.length === 0) {
      throw invalid(`Expected from peer ${first} the model with SHA-256 ${model.sha256}, got ${found}`)
    }
  }

  async #begin(): Promise<void> {
    await this.#init.into.clear()
    this.#senders.clear()
  }
}

/** Returns an error after which `Sources` does not ask the peer again. */
const invalid = (message: string): MurmurError => new MurmurError({ code: 'MESSAGE_INVALID', message })
