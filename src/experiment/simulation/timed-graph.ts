import type { TrainingGraph } from '../../compute/engine/engine.ts'
import type { VirtualTime } from '../../core/time/virtual-time.ts'
import { outlived } from './abortable-clock.ts'

/**
 * Wraps a training graph so that each gradient takes a step's virtual time, however long the machine computes. Other
 * computations take none.
 * @param stepTime draws the milliseconds of the next step
 * @param dead fires when the peer is killed, after which results never settle
 */
export function timedGraph(
  graph: TrainingGraph,
  time: VirtualTime,
  stepTime: () => number,
  dead: AbortSignal,
): TrainingGraph {
  const { backend, threads, activationBytes } = graph
  return {
    backend,
    threads,
    activationBytes,
    release: () => graph.release(),
    lossAndGradients: async (batch, init) => {
      const loss = await outlived(time.busy(graph.lossAndGradients(batch, init)), dead)
      await outlived(time.sleep(stepTime()), dead)
      return loss
    },
    evaluate: batch => outlived(time.busy(graph.evaluate(batch)), dead),
    orthogonalize: (...vector) => outlived(time.busy(graph.orthogonalize(...vector)), dead),
  }
}
