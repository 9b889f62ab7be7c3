/** What one kind of encoding adds to a Hugging Face tokenizer.json. */
export interface Encoding {
  json: object
  model: object
  /** Texts begin with the token for the beginning, unless the file says otherwise. */
  begins: boolean
}
