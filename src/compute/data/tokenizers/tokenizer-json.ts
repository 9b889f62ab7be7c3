/**
 * The printable character for each byte in byte-level vocabularies (Radford et al. 2019, encoder.py of GPT-2):
 * printable bytes map to themselves, the others to the characters from U+0100 on.
 */
export function byteAlphabet(): readonly string[] {
  let next = 0x100
  return Array.from({ length: 256 }, (_, byte) => {
    const printable = (byte > 0x20 && byte < 0x7f) || (byte > 0xa0 && byte !== 0xad)
    return String.fromCodePoint(printable ? byte : next++)
  })
}

/** Largest tokenizer.json that is opened or transferred between peers, in bytes. */
export const LARGEST_TOKENIZER = 64 * 1024 * 1024

/** The fields of a Hugging Face tokenizer.json that are used here. */
export interface TokenizerJson {
  normalizer?: object | null
  pre_tokenizer?: { type?: string; add_prefix_space?: boolean; use_regex?: boolean } | null
  post_processor?: object | null
  decoder?: { type?: string } | null
  model?: {
    type?: string
    /** Tokens with their ids, or a list of tokens in the order of their ids. */
    vocab?: Readonly<Record<string, unknown>> | readonly unknown[]
    /** Pairs of tokens that become one, the first ones first; with a space between them, or apart. */
    merges?: readonly (string | readonly [string, string])[]
    dropout?: number | null
    continuing_subword_prefix?: string | null
    unk_token?: string | null
    /** Whether a character that is no token is spelled out in tokens such as <0x0A>. */
    byte_fallback?: boolean
    /** Whether a word that is a token stays whole, whatever merges there are. */
    ignore_merges?: boolean
  }
  added_tokens?: readonly {
    id: number
    content: string
    /** Whether the token is a marker, such as the end of a text, rather than text. */
    special?: boolean
    /** Whether the token is looked for in the normalized text. */
    normalized?: boolean
    lstrip?: boolean
    rstrip?: boolean
    single_word?: boolean
  }[]
}

/** The text of each token, at its id. */
export function tokenTexts({ model: { vocab = {} } = {}, added_tokens: added = [] }: TokenizerJson): string[] {
  const texts: string[] = Array.isArray(vocab) ? vocab.map(([text]) => text) : []
  if (!Array.isArray(vocab)) for (const [text, id] of Object.entries(vocab)) texts[id as number] = text
  for (const { id, content } of added) texts[id] = content
  return texts
}

/** What a byte-level encoding consists of. */
export interface ByteLevelJson {
  /** The bytes of each token, in the order of the tokens. */
  pieces: readonly Uint8Array[]
  /** Special tokens, numbered after the others and recognised anywhere in a text. */
  special: readonly string[]
  /** Whether text is first split into words by GPT-2's regular expression. */
  words: boolean
}

/**
 * The content of a tokenizer.json for the ranks of a byte-pair encoding. The merges are reconstructed: the order of the
 * tokens determines the two tokens that form each longer one.
 */
export function byteLevelJson({ pieces, special, words }: ByteLevelJson): TokenizerJson {
  const alphabet = byteAlphabet()
  const written = pieces.map(piece => Array.from(piece, byte => alphabet[byte]!).join(''))
  const ranks = new Map(written.map((text, rank) => [text, rank]))
  const byteLevel = { type: 'ByteLevel', add_prefix_space: false, trim_offsets: true, use_regex: words }
  const json = {
    version: '1.0',
    truncation: null,
    padding: null,
    added_tokens: special.map((content, i) => ({
      id: pieces.length + i,
      content,
      single_word: false,
      lstrip: false,
      rstrip: false,
      normalized: false,
      special: true,
    })),
    normalizer: null,
    pre_tokenizer: byteLevel,
    post_processor: byteLevel,
    decoder: byteLevel,
    model: {
      type: 'BPE',
      dropout: null,
      unk_token: null,
      continuing_subword_prefix: '',
      end_of_word_suffix: '',
      fuse_unk: false,
      byte_fallback: false,
      vocab: Object.fromEntries([...ranks, ...special.map((content, i) => [content, pieces.length + i] as const)]),
      merges: written.filter(text => text.length > 1).map(text => mergedFrom(text, ranks)),
    },
  }
  return json
}

/** The last two parts of a token when merges are applied in the order of their ranks. */
function mergedFrom(text: string, ranks: ReadonlyMap<string, number>): [string, string] {
  const parts = [...text]
  while (parts.length > 2) {
    let best = 0
    let lowest = Number.POSITIVE_INFINITY
    for (let i = 0; i + 1 < parts.length; i++) {
      const rank = ranks.get(parts[i]! + parts[i + 1]!) ?? Number.POSITIVE_INFINITY
      if (rank < lowest) {
        lowest = rank
        best = i
      }
    }
    parts.splice(best, 2, parts[best]! + parts[best + 1]!)
  }
  return [parts[0]!, parts[1]!]
}
