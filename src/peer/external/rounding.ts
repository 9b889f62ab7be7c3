import { simdFor } from '../../core/vectors/arena.ts'
import type { ParameterHost, TrainerSpan } from '../../core/vectors/parameters.ts'
import { elements } from '../../pretrained/huggingface/safetensors.ts'
import type { ExternalModel } from './external-trainer.ts'

/** Functions that round in place to each 16-bit type: to the nearest value and ties to even, as PyTorch does. */
const ROUND = {
  bfloat16(values: Float32Array): void {
    const bits = new Int32Array(values.buffer, values.byteOffset, values.length)
    const simd = simdFor(0, values)
    const whole = simd ? values.length & ~3 : 0
    simd?.loops.roundToBfloat16(values.byteOffset, whole)
    for (let i = whole; i < bits.length; i++) bits[i] = (bits[i]! + 0x7fff + ((bits[i]! >> 16) & 1)) & ~0xffff
  },
  float16(values: Float32Array): void {
    for (let i = 0; i < values.length; i++) values[i] = Math.f16round(values[i]!)
  },
}

/**
 * Returns a function that rounds a range of the run's vector as the trainer's 16-bit tensors would store it. Undefined
 * if the trainer holds float32 values exactly.
 */
export function roundingOf(
  { tensors, rounded = {} }: ExternalModel & { rounded?: Readonly<Record<string, keyof typeof ROUND>> | undefined },
  spans: readonly TrainerSpan[],
): ParameterHost['round'] {
  let next = 0
  const ranges = tensors.flatMap(({ name, shape }) => {
    const at = next
    next += elements(shape)
    const span = Object.hasOwn(rounded, name) && spans.find(({ own, length }) => own <= at && at < own + length)
    if (!span) return []
    const shift = span.offset - span.own
    return { start: at + shift, end: next + shift, round: ROUND[rounded[name]!] }
  })
  if (ranges.length === 0) return undefined
  return (offset, values) => {
    for (const { start, end, round } of ranges)
      if (start < offset + values.length && end > offset)
        round(values.subarray(Math.max(0, start - offset), end - offset))
  }
}
