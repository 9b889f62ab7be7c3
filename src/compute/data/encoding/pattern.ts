import * as tokenizers from '@huggingface/tokenizers'

// The package's declarations import without extensions, which Node's resolution does not follow.
interface Untyped {
  ReplaceNormalizer: new (config: object) => { pattern: RegExp | null }
}

/** A pattern as tokenizer.json has it: a literal text, or an Oniguruma expression. */
export type Pattern = { String: string } | { Regex: string }

/** Translates a pattern into a global regular expression. @throws Error if it cannot be translated */
export function compilePattern(pattern: Pattern): RegExp {
  const { pattern: translated } = new (tokenizers as unknown as Untyped).ReplaceNormalizer({
    type: 'Replace',
    pattern,
    content: '',
  })
  if (!translated) throw new Error('expected a pattern with `String` or `Regex`')
  if (!('Regex' in pattern && pattern.Regex.includes('(?i:'))) return translated
  // The package spells such a group out in ASCII, but the long s and the Kelvin sign fold to these letters too.
  return new RegExp(translated.source.replaceAll('[sS]', '[sS\u017f]').replaceAll('[kK]', '[kK\u212a]'), 'gu')
}
