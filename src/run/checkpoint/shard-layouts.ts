import { expertsOf } from '../../compute/models/registry.ts'
import type { PeerTrainer } from '../../compute/trainer/trainer.ts'
import type { ParameterLayout } from '../../core/model/layout.ts'
import { expertLayout, expertName } from '../../core/model/shard-layout.ts'
import type { RunSpecification } from '../specification/schema.ts'

/** Returns the layout of each stage, slice or expert of a run's model; none for a model that every peer holds whole. */
export function shardLayouts(trainer: PeerTrainer, { model }: RunSpecification): readonly ParameterLayout[] {
  const expert = (_: unknown, index: number) => expertLayout(trainer.layout, expertName(index))
  return (trainer.stage ?? trainer.slice)?.layouts ?? Array.from({ length: expertsOf(model) ?? 0 }, expert)
}
