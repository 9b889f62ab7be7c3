import type { Clock } from '../../core/clock.ts'
import { type Telemetry, warn } from '../../core/telemetry.ts'
import type { PeerId } from '../../network/transport.ts'

/** Milliseconds between two looks at whether a part has a host again. */
const PAUSE = 250

export interface HostNaming {
  /** For warnings. @default its id */
  nameOf?(peer: PeerId): string
  /** Whether a part has lost a host, of which the peer says more itself. @default false */
  hadHost?(part: string): boolean
}

interface AwaitedHostsComponents extends HostNaming {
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
      if (this.#missing !== said && !missing.every(name => this.#c.hadHost?.(name))) {
        const message = `Waiting for a host of ${this.#missing}: start more peers, with --host ${missing[0]}`
        warn(telemetry, 'part-missing', message)
      }
      await clock.sleep(PAUSE, signal)
    }
  }
}
