import type { Clock } from '../../core/clock.ts'
import type { Telemetry } from '../../core/telemetry.ts'
import type { PeerId } from '../../network/transport.ts'

/** Milliseconds between two looks at whether a part has a host again. */
const PAUSE = 250

interface AwaitedHostsComponents {
  clock: Clock
  telemetry: Telemetry
  /** Live peers that host a part of the model. */
  hosts(part: number): readonly PeerId[]
}

/** Waits for peers that host the other parts of a model, and says for which. */
export class AwaitedHosts {
  readonly #c: AwaitedHostsComponents
  /** Names by index. */
  readonly #parts: ReadonlyMap<number, string>
  /** Those without a host, as last said. */
  #missing = ''

  constructor(components: AwaitedHostsComponents, parts: ReadonlyMap<number, string>) {
    this.#c = components
    this.#parts = parts
  }

  /** Resolves when all of them have a host. @throws the signal's reason */
  async complete(signal: AbortSignal): Promise<void> {
    const { clock, telemetry, hosts } = this.#c
    for (;;) {
      const missing = [...this.#parts].filter(([index]) => hosts(index).length === 0).map(([, name]) => name)
      const said = this.#missing
      this.#missing = missing.join(', ')
      if (missing.length === 0) return
      if (this.#missing !== said) {
        const message = `Waiting for a host of ${this.#missing}: start more peers, with --host ${missing[0]}`
        telemetry.record({ type: 'warning', reason: 'part-missing', message })
      }
      await clock.sleep(PAUSE, signal)
    }
  }
}
