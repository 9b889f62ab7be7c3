/** A way to split text into words before byte-level BPE. GGUF only names it, while a tokenizer.json describes it. */
interface WordSplit {
  preTokenizer: object
  /** Whether a word that is a token stays whole, whatever merges there are. */
  ignoreMerges: boolean
  /** Whether texts begin with the BOS token, unless the file says otherwise. */
  begins: boolean
}

const byteLevel = { type: 'ByteLevel', add_prefix_space: false, trim_offsets: true, use_regex: true }
const sequence = (...pretokenizers: object[]) => ({ type: 'Sequence', pretokenizers })

const split = (Regex: string) => ({ type: 'Split', pattern: { Regex }, behavior: 'Isolated', invert: false })

/** Builds the pre-tokenizer of Llama 3 and Qwen2. `digits` is the pattern for the digits that form one word. */
const laterWords = (digits: string) =>
  sequence(
    split(
      `(?i:'s|'t|'re|'ve|'m|'ll|'d)|[^\\r\\n\\p{L}\\p{N}]?\\p{L}+|${digits}| ?[^\\s\\p{L}\\p{N}]+[\\r\\n]*|\\s*[\\r\\n]+|\\s+(?!\\S)|\\s+`,
    ),
    { ...byteLevel, use_regex: false },
  )

const [UPPER, LOWER] = ['[\\p{Lu}\\p{Lt}\\p{Lm}\\p{Lo}\\p{M}]', '[\\p{Ll}\\p{Lm}\\p{Lo}\\p{M}]']

/** Builds a pre-tokenizer that also ends words where their case changes. `suffix` may follow the letters. */
function casedWords(digits: string, suffix = ''): object {
  const words = [`${UPPER}*${LOWER}+`, `${UPPER}+${LOWER}*`].map(letters => `[^\\r\\n\\p{L}\\p{N}]?${letters}${suffix}`)
  const pattern = `${words.join('|')}|${digits}| ?[^\\s\\p{L}\\p{N}]+[\\r\\n/]*|\\s*[\\r\\n]+|\\s+(?!\\S)|\\s+`
  return sequence(split(pattern), { ...byteLevel, use_regex: false })
}

const gpt2: WordSplit = { preTokenizer: byteLevel, ignoreMerges: false, begins: false }
const smollm = { ...gpt2, preTokenizer: sequence(split('\\p{N}'), byteLevel) }
const llama3 = { preTokenizer: laterWords('\\p{N}{1,3}'), ignoreMerges: true, begins: true }
const qwen2 = { ...gpt2, preTokenizer: laterWords('\\p{N}') }
const cl100k = { ...gpt2, preTokenizer: llama3.preTokenizer }

/** The known splits, by their names in llama.cpp. */
export const wordSplits = {
  'gpt-2': gpt2,
  smollm,
  starcoder: smollm,
  'llama-bpe': llama3,
  qwen2,
  'deepseek-r1-qwen': qwen2,
  dbrx: cl100k, // OLMo 2, Phi-4
  'smaug-bpe': cl100k, // SmolLM3
  tekken: { ...llama3, preTokenizer: casedWords('\\p{N}') }, // Mistral since NeMo
  'gpt-4o': { ...gpt2, preTokenizer: casedWords('\\p{N}{1,3}', "(?i:'s|'t|'re|'ve|'m|'ll|'d)?") }, // Phi-4-mini
} satisfies Record<string, WordSplit>
