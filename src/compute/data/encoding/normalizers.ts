import { afterSpaces, beforeSpaces } from './characters.ts'
import { compilePattern, type Pattern } from './pattern.ts'
import { normalizeUnicode } from './unicode-versions.ts'

const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

/** The longest grapheme that is looked up whole, in bytes. Python's tokenizers looks up longer ones by character. */
const LONGEST_GRAPHEME = 5
/** No grapheme crosses the ends of these runs. They spare plain ASCII the segmenter, which is slow. */
const RUNS = /[ -~]?(?:[^ -~]+[ -~]?)+|[ -~]/g

/**
 * Returns a function that applies SentencePiece's table of replacements.
 * @param charsmap the table in base64: the length of a double-array trie (darts-clone), the trie, and the replacements,
 * each ended by a zero
 */
function precompiled(charsmap: string): (text: string) => string {
  const table = Uint8Array.from(atob(charsmap), character => character.charCodeAt(0))
  const trie = new Uint32Array(table.buffer, 4, new DataView(table.buffer).getUint32(0, true) / 4)
  const replacements = table.subarray(4 + trie.byteLength)
  const lookUp = (key: string): string | undefined => {
    const bytes = encoder.encode(key)
    const start = bytes.length > LONGEST_GRAPHEME ? undefined : shortestPrefix(trie, bytes)
    return start === undefined
      ? undefined
      : decoder.decode(replacements.subarray(start, replacements.indexOf(0, start)))
  }
  const replace = (grapheme: string): string =>
    lookUp(grapheme) ?? Array.from(grapheme, character => lookUp(character) ?? character).join('')
  const ascii = Array.from({ length: 128 }, (_, code) => replace(String.fromCharCode(code)))
  const segmenter = new Intl.Segmenter('en')
  const replaceRun = (run: string): string =>
    run.length === 1
      ? (ascii[run.charCodeAt(0)] ?? replace(run))
      : Array.from(segmenter.segment(run), ({ segment }) => replace(segment)).join('')
  return text => text.replace(RUNS, replaceRun)
}

const offsetOf = (unit = 0): number => (unit >>> 10) << (unit & 0x200 ? 8 : 0)

/** The value of the shortest key with which the bytes begin. */
function shortestPrefix(trie: Uint32Array, bytes: Uint8Array): number | undefined {
  let node = offsetOf(trie[0])
  for (const byte of bytes) {
    const unit = trie[node ^ byte] ?? 0
    if (byte === 0 || (unit & 0x800000ff) !== byte) return undefined
    node ^= byte ^ offsetOf(unit)
    if (unit & 0x100) return trie[node]! & 0x7fffffff
  }
  return undefined
}

interface BertJson {
  type: 'BertNormalizer'
  clean_text?: boolean
  handle_chinese_chars?: boolean
  strip_accents?: boolean | null
  lowercase?: boolean
}

export type NormalizerJson =
  | BertJson
  | { type: 'Sequence'; normalizers: NormalizerJson[] }
  | { type: 'Replace'; pattern: Pattern; content: string }
  | { type: 'Prepend'; prepend: string }
  | { type: 'Strip'; strip_left?: boolean; strip_right?: boolean }
  | { type: 'Precompiled'; precompiled_charsmap: string | null }
  | { type: 'NFC' | 'NFD' | 'NFKC' | 'NFKD' | 'Lowercase' | 'StripAccents' }

/** Builds the function that normalizes text as a tokenizer.json's `normalizer` says. */
export function normalizer(json: NormalizerJson | null): (text: string) => string {
  if (json === null) return text => text
  switch (json.type) {
    case 'Sequence': {
      const steps = json.normalizers.map(normalizer)
      return text => steps.reduce((result, step) => step(result), text)
    }
    case 'Replace': {
      const pattern = compilePattern(json.pattern)
      return text => text.replace(pattern, () => json.content)
    }
    case 'Prepend':
      return text => text && json.prepend + text
    case 'Strip':
      return text =>
        text.slice(
          json.strip_left ? afterSpaces(text, 0) : 0,
          json.strip_right ? beforeSpaces(text, text.length) : undefined,
        )
    case 'NFC':
    case 'NFD':
    case 'NFKC':
    case 'NFKD':
      return text => normalizeUnicode(text, json.type)
    case 'Lowercase':
      return lowercase
    case 'StripAccents':
      return text => text.replaceAll(/\p{M}/gu, '')
    case 'Precompiled':
      return json.precompiled_charsmap ? precompiled(json.precompiled_charsmap) : text => text
    case 'BertNormalizer':
      return text => bert(text, json)
    default:
      throw new Error(`unknown normalizer ${(json as { type: string }).type}`)
  }
}

/** Lowercases each character by itself. JavaScript alone would write ς at the end of a word. */
const lowercase = (text: string): string => text.replaceAll('Σ', 'σ').toLowerCase()

const CONTROL = /(?![\t\n\r])[\p{Cc}\p{Cf}\p{Co}\ufffd]/gu
const CHINESE =
  /[\u3400-\u4dbf\u4e00-\u9fff\uf900-\ufaff\u{20000}-\u{2a6df}\u{2a700}-\u{2b81f}\u{2b920}-\u{2ceaf}\u{2f800}-\u{2fa1f}]/gu

function bert(text: string, json: BertJson): string {
  let result = json.clean_text ? text.replace(CONTROL, '').replaceAll(/\p{White_Space}/gu, ' ') : text
  if (json.handle_chinese_chars) result = result.replace(CHINESE, ' $& ')
  if (json.strip_accents ?? json.lowercase) result = normalizeUnicode(result, 'NFD').replaceAll(/\p{Mn}/gu, '')
  return json.lowercase ? lowercase(result) : result
}
