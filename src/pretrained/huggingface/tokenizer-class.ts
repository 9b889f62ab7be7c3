import { isDeepStrictEqual } from 'node:util'
import type { TokenizerJson } from '../../compute/data/tokenizers/tokenizer-json.ts'
import { wordSplits } from '../gguf/word-splits.ts'
import type { TokenSettings } from './token-settings.ts'

type Config = Readonly<Record<string, unknown>>

interface Step {
  type?: string
  pretokenizers?: Step[]
  add_prefix_space?: boolean
}

const MISTRAL = /^(mistral3?|ministral|pixtral|voxtral)$/

/**
 * Applies the keys of tokenizer_config.json by which transformers replaces steps of a tokenizer.json.
 * @param config the folder's config.json, which an adapter lacks
 * @returns the same object if nothing changes
 */
export function withClassSettings(json: TokenizerJson, settings: TokenSettings, config: Config): TokenizerJson {
  const steps = stepsOf(json, settings, config)
  const isSame = Object.entries(steps).every(([key, step]) => isDeepStrictEqual(json[key as keyof TokenizerJson], step))
  return isSame ? json : { ...json, ...steps }
}

function stepsOf(json: TokenizerJson, settings: TokenSettings, config: Config): Partial<TokenizerJson> {
  const { model_type: type, transformers_version: version = '4' } = config
  const name = String(settings.tokenizer_class ?? config.tokenizer_class ?? (type === 'gpt2' && 'GPT2Tokenizer'))
  const { pre_tokenizer: step, model } = json
  // transformers reads the files of Mistral and Phi-3 as they are, although these name Llama's class.
  if (/^LlamaTokenizer(Fast)?$/.test(name) && (type ?? 'llama') === 'llama' && model?.byte_fallback)
    return llamaSteps(settings)
  if (!step) return {}
  const isOldMistral = MISTRAL.test(String(type)) && Number.parseInt(String(version), 10) < 5
  if (settings.fix_mistral_regex && isOldMistral && Object.keys(model?.vocab ?? {}).length > 100_000) {
    const [words] = (wordSplits.tekken.preTokenizer as Step).pretokenizers!
    const rest = (step as Step).pretokenizers?.slice(1) ?? [step]
    const sequence: Step = { type: 'Sequence', pretokenizers: [words!, ...rest] }
    return { pre_tokenizer: sequence }
  }
  const { add_prefix_space: prefix } = settings
  const hasPrefix = /^(GPT2|GPTNeoX|Qwen2|Qwen3_5)Tokenizer(Fast)?$/.test(name) && typeof prefix === 'boolean'
  return hasPrefix ? { pre_tokenizer: withPrefixSpace(step, prefix) } : {}
}

/** Returns the steps of Llama's tokenizer. A space precedes the text, and with `legacy` follows each special token. */
function llamaSteps({ legacy, add_prefix_space }: TokenSettings): Partial<TokenizerJson> {
  const hasPrefix = add_prefix_space ?? true
  const scheme = legacy ? 'always' : 'first'
  const decoders = [
    { type: 'Replace', pattern: { String: '▁' }, content: ' ' },
    { type: 'ByteFallback' },
    { type: 'Fuse' },
    ...(hasPrefix ? [{ type: 'Strip', content: ' ', start: 1, stop: 0 }] : []),
  ]
  const metaspace = { type: 'Metaspace', replacement: '▁', prepend_scheme: hasPrefix ? scheme : 'never', split: false }
  const decoder = { type: 'Sequence', decoders }
  return { normalizer: null, pre_tokenizer: metaspace, decoder }
}

function withPrefixSpace(step: Step, add_prefix_space: boolean): Step {
  if (step.type === 'ByteLevel') return { ...step, add_prefix_space }
  const pretokenizers = step.pretokenizers?.map(each => withPrefixSpace(each, add_prefix_space))
  return pretokenizers ? { ...step, pretokenizers } : step
}
