import { type Telemetry, warn } from '../../core/events/telemetry.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { PeerId } from '../../network/transport.ts'

/** The milliseconds between two checks of whether every shard has a host. */
const PAUSE = 250

export interface HostNaming {
  /** Returns the name of a peer for warnings. @default its id */
  nameOf?(peer: PeerId): string
  /** Whether a stage or slice has had a host and lost it, which the peer reports elsewhere. @default false */
  hadHost?(part: string): boolean
}

interface AwaitedHostsComponents extends HostNaming {
  clock: Clock
  telemetry: Telemetry
  /** Returns the live peers that host the stage or slice with this index. */
  hosts(part: number): readonly PeerId[]
}

/** Waits until the other stages or slices of a split model have hosts, and tells the user which are missing. */
export class AwaitedHosts {
  readonly #c: AwaitedHostsComponents
  /** The names of the awaited stages or slices, by index. */
  readonly #parts: ReadonlyMap<number, string>
  /** The names that had no host at the last check, so that a warning is not repeated. */
  #missing = ''

  constructor(components: AwaitedHostsComponents, parts: ReadonlyMap<number, string>) {
    this.#c = components
    this.#parts = parts
  }

  /** Resolves when every awaited stage or slice has a host. @throws the signal's reason */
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
