import { afterSpaces, beforeSpaces } from './characters.ts'
import { compilePattern, type Pattern } from './pattern.ts'
import { precompiled } from './precompiled.ts'
import { normalizeUnicode } from './unicode-versions.ts'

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
