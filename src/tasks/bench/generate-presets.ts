import type { ModelConfig } from '../../compute/models/registry.ts'

const gpt = { kind: 'gpt', experts: undefined, route: undefined } as const

/** The models that `murmur bench generate --preset` builds, with random weights. */
export const generatePresets = {
  small: { settings: { ...gpt, layers: 4, width: 128, heads: 4, context: 256 }, vocabulary: 4096 },
  medium: { settings: { ...gpt, layers: 6, width: 384, heads: 6, context: 512 }, vocabulary: 512 },
  'gpt2-small': { settings: { ...gpt, layers: 12, width: 768, heads: 12, context: 1024 }, vocabulary: 50_257 },
} satisfies Record<string, { settings: ModelConfig; vocabulary: number }>
