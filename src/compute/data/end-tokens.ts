/** Texts of the special tokens with which common models end a text or a turn, whether or not their files declare all of them. */
const ENDS = ['<|endoftext|>', '<|end_of_text|>', '<|im_end|>', '<|eot_id|>', '<|eom_id|>', '<|end|>', '</s>']

/** This token marks the conversation format of gpt-oss. */
export const HARMONY = '<|channel|>'

/** A token that texts name, such as `<|im_end|>`. */
export interface SpecialToken {
  id: number
  content: string
}

/** Returns the tokens that end an answer. @param declared the end tokens that the model's files name */
export function endTokens(special: readonly SpecialToken[], declared: readonly number[]): number[] {
  // gpt-oss closes its reasoning with <|end|>, and answers after it.
  const ends = special.some(({ content }) => content === HARMONY) ? ENDS.filter(end => end !== '<|end|>') : ENDS
  const known = special.filter(({ content }) => ends.includes(content)).map(({ id }) => id)
  return [...new Set([...declared, ...known])]
}
