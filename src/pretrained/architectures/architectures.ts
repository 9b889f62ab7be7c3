import { variationsOf } from '../../compute/models/llama-variations.ts'
import type { TransformerConfig } from '../../compute/models/registry.ts'
import { isErrorCode, MurmurError } from '../../core/errors.ts'
import type { Architecture, Config, Shapes } from './architecture.ts'
import { differingSettings } from './compare-settings.ts'
import * as registry from './registry.ts'

/** All known architectures. GPT-2 and Llama come first, so that they win where several fit. */
export const architectures: readonly Architecture[] = [
  ...new Set<Architecture>([registry.gpt2, registry.llama, ...Object.values(registry)]),
]

/** The architecture that a config.json names. Like transformers, it trusts `model_type` most. */
export function architectureNamed({ model_type: type, architectures: classes }: Config): Architecture | undefined {
  return (
    architectures.find(({ modelType }) => modelType === type) ??
    architectures.find(({ className }) => className === [classes].flat()[0])
  )
}

/** A guess for bare weights: GPT-2 or Llama. */
export const architectureWith = (shapes: Shapes): Architecture | undefined =>
  architectures.find(({ embedding }) => shapes.has(embedding))

/** The first architecture whose config.json gives these settings back, so that an export loses none. */
export function architectureOf(settings: TransformerConfig): Architecture | undefined {
  return architectures.find(architecture => architecture.kind === settings.kind && preserves(architecture, settings))
}

/**
 * Returns the architecture for some settings.
 * @throws MurmurError `USAGE` if no architecture has these settings
 */
export function requireArchitecture(settings: TransformerConfig): Architecture {
  const architecture = architectureOf(settings)
  if (architecture) return architecture
  const message = `Expected a model of a known architecture, but none has just these settings: ${variationsOf(settings).join(', ')}. It can be exported as ONNX`
  throw new MurmurError({ code: 'USAGE', message })
}

function preserves({ read, write, hidden }: Architecture, settings: TransformerConfig): boolean {
  try {
    return !differingSettings(read({ path: '', values: write(settings) }), settings).some(key => hidden.includes(key))
  } catch (error) {
    if (isErrorCode(error, 'CHECKPOINT_INVALID')) return false
    throw error
  }
}
