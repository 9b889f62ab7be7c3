/** What one kind of GGUF tokenizer contributes to the Hugging Face tokenizer.json that is derived from it. */
export interface Encoding {
  /** The top-level keys, such as `pre_tokenizer` and `decoder`. */
  json: object
  /** The keys under `model`, such as `merges`. */
  model: object
  /** Whether texts begin with the BOS token, unless the file says otherwise. */
  begins: boolean
}
