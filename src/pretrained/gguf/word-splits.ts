/** GGUF names how a byte-level encoding splits text into words; Hugging Face's tokenizer.json describes it. */
interface WordSplit {
  preTokenizer: object
  /** A word that is a token stays whole, whatever merges there are. */
  ignoreMerges: boolean
  /** Texts begin with the token for the beginning, unless the file says otherwise. */
  begins: boolean
}

const byteLevel = { type: 'ByteLevel', add_prefix_space: false, trim_offsets: true, use_regex: true }
const sequence = (...pretokenizers: object[]) => ({ type: 'Sequence', pretokenizers })

const split = (Regex: string) => ({ type: 'Split', pattern: { Regex }, behavior: 'Isolated', invert: false })

/** Words of later models. @param digits the longest row of digits that is one word */
const laterWords = (digits: string) =>
  sequence(
    split(
      `(?i:'s|'t|'re|'ve|'m|'ll|'d)|[^\\r\\n\\p{L}\\p{N}]?\\p{L}+|${digits}| ?[^\\s\\p{L}\\p{N}]+[\\r\\n]*|\\s*[\\r\\n]+|\\s+(?!\\S)|\\s+`,
    ),
    { ...byteLevel, use_regex: false },
  )

const gpt2: WordSplit = { preTokenizer: byteLevel, ignoreMerges: false, begins: false }
const smollm = { ...gpt2, preTokenizer: sequence(split('\\p{N}'), byteLevel) }
const llama3 = { preTokenizer: laterWords('\\p{N}{1,3}'), ignoreMerges: true, begins: true }
const qwen2 = { ...gpt2, preTokenizer: laterWords('\\p{N}') }

/** By the names in llama.cpp. */
export const wordSplits = { 'gpt-2': gpt2, smollm, starcoder: smollm, 'llama-bpe': llama3, qwen2 } satisfies Record<
  string,
  WordSplit
>
