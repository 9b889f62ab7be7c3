import { dataKindOf, expertsOf, hasSiteExperts, type ModelConfig, mixtureOf } from '../../compute/models/registry.ts'
import { type AlgorithmName, traitsOf } from '../../core/combinations/algorithms.ts'
import type { Features } from '../../core/combinations/features.ts'

interface Run {
  model: ModelConfig
  data: { kind: string }
  optimizer: { kind: string }
  averaging: { algorithm: AlgorithmName; secure?: boolean | undefined; compressor?: string }
  teacher?: object | undefined
  quantization?: string | undefined
  stages?: number | undefined
  slices?: number | undefined
}

/**
 * Returns the features that a run's specification asks for, by which `conflictsOf` finds those that exclude each other.
 */
export function runFeatures({
  model,
  data,
  optimizer,
  averaging,
  teacher,
  quantization,
  stages,
  slices,
}: Run): Features {
  const mixture = mixtureOf(model)
  return {
    lora: model.kind === 'adapter' && model.virtualTokens === undefined,
    promptTuning: model.kind === 'adapter' && model.virtualTokens !== undefined,
    siteExperts: hasSiteExperts(model),
    module: model.kind === 'module',
    external: model.kind === 'external',
    classifier: dataKindOf(model.kind) === 'images',
    experts: expertsOf(model) !== undefined,
    mixture: mixture !== undefined,
    copies: (mixture?.copyEvery ?? 0) > 0,
    feedback: mixture?.feedback === true,
    teacher: teacher !== undefined,
    quantization: quantization !== undefined,
    stages: stages !== undefined,
    slices: slices !== undefined,
    images: data.kind === 'images',
    sgd: optimizer.kind === 'sgd',
    wholeAveraging: !traitsOf(averaging).shardwise,
    gradientAveraging: traitsOf(averaging).gradients === true,
    powerSgd: averaging.compressor === 'powersgd',
    secure: averaging.secure === true,
  }
}
