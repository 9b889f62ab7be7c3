import { hubNameOf } from '../../pretrained/locate-model.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'

/** Returns a base model's name without its folders, which may name a person. */
const baseName = (file: string): string => hubNameOf(file)?.repository ?? file.split(/[\\/]/).findLast(Boolean) ?? ''

/** Returns the settings of a run that may be published: no paths, column names or system prompt. */
export function runFacts(
  run: RunSpecification,
  algorithms: string = run.averaging.algorithm,
): [name: string, value: string][] {
  const { model, base, optimizer, schedule, batch, seed } = run
  const adapter =
    model.kind === 'adapter' &&
    (model.virtualTokens
      ? `prompt tuning, ${model.virtualTokens} virtual tokens`
      : `LoRA, rank ${model.rank}, alpha ${model.alpha}${model.expert ? ', with an expert at each site' : ''}`)
  // Muon leaves all tensors of an adapter to AdamW.
  const update = adapter && optimizer.kind === 'muon' ? 'adamw' : optimizer.kind
  const facts = {
    'Base model': base && baseName(base.file),
    Method:
      adapter ||
      (model.kind === 'external'
        ? "the sites' own training loops"
        : `all weights of ${model.kind === 'mlp' ? 'an' : 'a'} ${model.kind}`),
    ...(model.kind !== 'external' && {
      Optimizer: `${update}, learning rate ${optimizer.learningRate}, ${schedule.kind} schedule`,
      'Batch size': `${batch}`,
      Seed: `${seed}`,
    }),
    Averaging: algorithms,
  }
  return Object.entries(facts).flatMap(([name, value]) => (value ? [[name, value]] : []))
}
