import { adamwFactors } from '../optim/adamw.ts'
import { clipBounds } from '../optim/clip.ts'
import { UNPOOLED } from '../optim/pooling.ts'
import type { UpdateSettings } from '../optim/update-settings.ts'
import type { UpdateInit } from '../replica/replica.ts'

/**
 * Returns every number of one update of an adapter, for python/src/murmur_mesh/_worker/optimizers.py. Muon is AdamW
 * there, since no tensor of an adapter has `matrices`.
 */
export function optimizerStep(
  { optimizer, gradientClip }: UpdateSettings,
  { learningRate, age, norms, pooling = UNPOOLED }: Pick<UpdateInit, 'learningRate' | 'age' | 'norms' | 'pooling'>,
): object {
  const clip = gradientClip > 0 ? clipBounds(gradientClip, norms) : undefined
  if (optimizer.kind !== 'sgd') return { kind: 'adamw', clip, ...adamwFactors(optimizer, learningRate, age, pooling) }
  const { momentum, nesterov = false, weightDecay = 0 } = optimizer
  return { kind: 'sgd', clip, rate: learningRate, momentum, nesterov, weightDecay }
}
