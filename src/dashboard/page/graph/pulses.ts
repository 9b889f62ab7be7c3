import type { Exchange } from '../../api/exchange.ts'
import type { Body } from './force-layout.ts'

/** An exchange: out to the partner with the parameters, and back with half the difference. A call: out with activations, and back with their gradient. An answer: out with a question. */
export type PulseKind = 'exchange' | 'call' | 'answer' | 'failed'

/** How each kind of exchange that succeeded looks. */
export const PULSES = { average: 'exchange', calls: 'call', answer: 'answer' } as const satisfies Record<
  Exchange['kind'],
  PulseKind
>

/** An exchange that is being animated on its way between two peers. */
export interface Pulse {
  from: Body
  to: Body
  /** When the pulse starts, in milliseconds of the page's clock. */
  startedAt: number
  kind: PulseKind
}

export interface PulsesInit {
  capacity: number
  /** Milliseconds there and back. */
  durationMs: number
}

/** Pulses now in flight: a ring of fixed length, the oldest gives way. */
export class Pulses {
  readonly #init: PulsesInit
  readonly #slots: (Pulse | undefined)[] = []
  #next = 0
  /** How many were shown since the page opened. */
  shown = 0

  constructor(init: PulsesInit) {
    this.#init = init
  }

  add(from: Body, to: Body, now: number, kind: PulseKind): void {
    const slot = this.#slots[this.#next]
    if (slot) Object.assign(slot, { from, to, startedAt: now, kind })
    else this.#slots[this.#next] = { from, to, startedAt: now, kind }
    this.#next = (this.#next + 1) % this.#init.capacity
    this.shown++
  }

  /**
   * Calls `draw` for each pulse in flight, with its progress in [0, 1). Returns how many there were, those about to
   * begin included.
   */
  each(now: number, draw: (pulse: Pulse, progress: number) => void): number {
    let alive = 0
    for (const slot of this.#slots) {
      if (!slot) continue
      const progress = (now - slot.startedAt) / this.#init.durationMs
      if (progress >= 1) continue
      alive++
      if (progress >= 0) draw(slot, progress)
    }
    return alive
  }

  /** Drops pulses whose peers are no longer shown. */
  retain(isPresent: (body: Body) => boolean): void {
    this.#slots.forEach((slot, i) => {
      if (slot && !(isPresent(slot.from) && isPresent(slot.to))) this.#slots[i] = undefined
    })
  }
}
