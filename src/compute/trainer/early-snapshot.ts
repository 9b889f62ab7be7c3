import type { Replica } from '../replica/replica.ts'

/**
 * A copy of some parameters from a device, taken with their moments. An exchange asks for the parameters next, when the
 * following step has begun, and would otherwise wait for all of that step.
 */
export class EarlySnapshot {
  #values = new Float32Array(0)
  #held: { offset: number; length: number; step: number } | undefined

  async take(replica: Replica, held: { offset: number; length: number; step: number }): Promise<void> {
    if (this.#values.length < held.length) this.#values = new Float32Array(held.length)
    await replica.read(held.offset, this.#values.subarray(0, held.length))
    this.#held = held
  }

  /** Returns the values if they are those of this range and step. */
  find(offset: number, length: number, step: number): Float32Array | undefined {
    const held = this.#held
    const fits = held?.offset === offset && held.length === length && held.step === step
    return fits ? this.#values.subarray(0, length) : undefined
  }

  /** Call it before anything but a step may change the parameters. */
  drop(): void {
    this.#held = undefined
  }
}
