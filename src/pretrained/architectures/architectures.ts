import type { ModelConfig } from '../../compute/models/registry.ts'
import type { Architecture, Shapes } from './architecture.ts'
import { gpt2 } from './gpt2.ts'
import { llama } from './llama.ts'

/** Those of transformers that a kind of model computes. */
const architectures: Partial<Record<ModelConfig['kind'], Architecture>> = { gpt: gpt2, llama }

export const architectureOf = (kind: ModelConfig['kind']): Architecture | undefined => architectures[kind]

/** The architecture that tensors are of. */
export const architectureWith = (shapes: Shapes): Architecture | undefined =>
  Object.values(architectures).find(({ embedding }) => shapes.has(embedding))
