import type { SliceLink, StageHost, StageLink } from '../../../core/model/shard-host.ts'
import { sharedFloats } from '../../../core/vectors/parameters.ts'
import { blend } from '../../../core/vectors/vector.ts'

// Later stages and slices add up the gradients of all sites. So a site multiplies each gradient that it sends by its
// weight, and divides the one that comes back by it: its own stage or slice is weighed when that is averaged.

type Vector = Float32Array<SharedArrayBuffer>

function scale(values: Vector, factor: number): void {
  if (factor !== 1) blend(values, factor, values, 0)
}

/**
 * Wraps the first stage, so that it weighs its gradients. That stage answers the last one with the gradient of the
 * loss.
 */
export function weighStage(stage: StageHost, weight: () => number): StageHost {
  const scaling = (link: StageLink, power: number): StageLink => ({
    async pass(call, values, answer, signal) {
      const loss = await link.pass(call, values, answer, signal)
      if (call.trains) scale(answer, weight() ** power)
      return loss
    },
  })
  const { index, count, activations, places, layouts } = stage
  return {
    index,
    count,
    activations,
    places,
    layouts,
    ...scaling(stage, 1),
    pace: pace => stage.pace?.(pace),
    connect: next => stage.connect(scaling(next, -1)),
  }
}

/** Wraps the first slice's link to the others, so that it weighs the gradients of backward passes. */
export function weighSlices(link: SliceLink, weight: () => number): SliceLink {
  const spare: Vector[] = []
  return {
    async pass(call, values, answer, signal) {
      const factor = call.pass === 'backward' ? weight() : 1
      if (factor === 1) return await link.pass(call, values, answer, signal)
      // The values are scaled in a copy, because the first slice reads them meanwhile.
      const weighted = spare.pop() ?? sharedFloats(values.length)
      weighted.set(values)
      scale(weighted, factor)
      await link.pass(call, weighted, answer, signal).finally(() => spare.push(weighted))
      scale(answer, 1 / factor)
    },
  }
}
