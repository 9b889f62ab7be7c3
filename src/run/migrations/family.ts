import { asExample } from '../../compute/decoder/sequence-loss.ts'
import type { Family } from '../../pretrained/variants/family-file.ts'
import { type HeldOutText, textOf } from '../model/held-out-text.ts'

/**
 * Returns the text on which to measure further variants of a stored family. The first releases also scored the prompts
 * of examples, which only the family's count of tokens tells. Its losses must stay comparable.
 */
export function textOfFamily(held: HeldOutText, family: Family | undefined): HeldOutText {
  const withPrompts = textOf(held.source, held.sequences.map(asExample))
  return family?.text.tokens === withPrompts.tokens ? withPrompts : held
}
