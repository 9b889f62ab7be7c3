import type { AdapterChanges } from './adapter-changes.ts'
import type { SoftPrompt } from './soft-prompt.ts'

/** A trained adapter of either kind. */
export type Adapter = AdapterChanges | SoftPrompt

export const isSoftPrompt = (adapter: Adapter | undefined): adapter is SoftPrompt =>
  adapter !== undefined && 'virtualTokens' in adapter
