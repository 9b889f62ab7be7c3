import { byteAlphabet } from '../tokenizers/tokenizer-json.ts'
import { escaped, WORD_CHARACTERS } from './characters.ts'
import { compilePattern, type Pattern } from './pattern.ts'
import { gpt2Words, type SplitBehavior, type SplitRule, splitText } from './split-text.ts'

interface MetaspaceJson {
  type: 'Metaspace'
  replacement?: string
  prepend_scheme?: 'always' | 'first' | 'never'
  add_prefix_space?: boolean
  split?: boolean
}

export type PreTokenizerJson =
  | MetaspaceJson
  | { type: 'Sequence'; pretokenizers: PreTokenizerJson[] }
  | { type: 'ByteLevel'; add_prefix_space?: boolean; use_regex?: boolean }
  | { type: 'Split'; pattern: Pattern; behavior?: SplitBehavior; invert?: boolean }
  | { type: 'Replace'; pattern: Pattern; content: string }
  | { type: 'Digits'; individual_digits?: boolean }
  | { type: 'Punctuation'; behavior?: SplitBehavior }
  | { type: 'FixedLength'; length: number }
  | { type: 'Whitespace' | 'WhitespaceSplit' | 'BertPreTokenizer' }

/** Splits a part of a text into pieces. @param isFirst whether the text begins with this part */
type Step = (part: string, isFirst: boolean) => string[]

export interface PreTokenizer {
  words: Step
  /** Writes a word in the vocabulary's alphabet. A step of its own, so that cached words are spared it. */
  spell(word: string): string
}

/** Builds the step that cuts text into words as a tokenizer.json's `pre_tokenizer` says. */
export function preTokenizer(json: PreTokenizerJson | null): PreTokenizer {
  const steps = stepsOf(json)
  const endsInBytes = steps.at(-1) === toBytes
  if (endsInBytes) steps.pop()
  return {
    words: steps.length > 0 ? steps.reduce(chain) : part => [part],
    spell: endsInBytes ? spellBytes : word => word,
  }
}

function chain(first: Step, second: Step): Step {
  return (part, isFirst) => {
    const words: string[] = []
    for (const [i, piece] of first(part, isFirst).entries()) {
      for (const word of second(piece, isFirst && i === 0 && part.startsWith(piece))) words.push(word)
    }
    return words
  }
}

const utf8 = new TextEncoder()
const alphabet = byteAlphabet()
const spellBytes = (word: string): string => Array.from(utf8.encode(word), byte => alphabet[byte]).join('')
const toBytes: Step = part => [spellBytes(part)]
const prefixSpace: Step = part => [part.startsWith(' ') ? part : ` ${part}`]

const splitting =
  (rule: SplitRule): Step =>
  part =>
    splitText(part, rule)

const atSpaces = splitting({ pattern: /\p{White_Space}+/gu, behavior: 'Removed' })
const PUNCTUATION = /[\p{P}$+<=>^`|~]/gu

function stepsOf(json: PreTokenizerJson | null): Step[] {
  if (json === null) return []
  switch (json.type) {
    case 'Sequence':
      return json.pretokenizers.flatMap(stepsOf)
    case 'ByteLevel':
      return [
        ...(json.add_prefix_space ? [prefixSpace] : []),
        ...(json.use_regex === false ? [] : [gpt2Words]),
        toBytes,
      ]
    case 'Metaspace':
      return metaspace(json)
    case 'Split':
      return [splitting({ ...json, pattern: compilePattern(json.pattern) })]
    case 'Replace': {
      const pattern = compilePattern(json.pattern)
      return [part => [part.replace(pattern, () => json.content)]]
    }
    case 'Digits':
      // Python's asks Rust, whose Unicode is current.
      return [part => splitText(part, { pattern: json.individual_digits ? /\p{N}/gu : /\p{N}+/gu }, part)]
    case 'Punctuation':
      return [splitting({ pattern: PUNCTUATION, behavior: json.behavior })]
    case 'FixedLength':
      return [splitting({ pattern: new RegExp(`.{1,${Number(json.length)}}`, 'gsu') })]
    case 'Whitespace':
      return [atSpaces, splitting({ pattern: new RegExp(`[${WORD_CHARACTERS}]+`, 'gu') })]
    case 'WhitespaceSplit':
      return [atSpaces]
    case 'BertPreTokenizer':
      return [atSpaces, splitting({ pattern: PUNCTUATION })]
    default:
      throw new Error(`unknown pre-tokenizer ${(json as { type: string }).type}`)
  }
}

function metaspace({ replacement = '▁', add_prefix_space, prepend_scheme, split = true }: MetaspaceJson): Step[] {
  const scheme = add_prefix_space === false ? 'never' : (prepend_scheme ?? 'always')
  const mark: Step = (part, isFirst) => {
    const marked = part.replaceAll(' ', replacement)
    const prepends = scheme === 'always' || (scheme === 'first' && isFirst)
    return [prepends && !marked.startsWith(replacement) ? replacement + marked : marked]
  }
  const pattern = new RegExp(escaped(replacement), 'gu')
  return split ? [mark, splitting({ pattern, behavior: 'MergedWithNext' })] : [mark]
}
