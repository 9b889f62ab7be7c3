import type { Finding } from '../../compute/data/personal/finding.ts'
import type { TokenDecoder, Tokenizer } from '../../compute/data/tokenizers/tokenizer.ts'
import { longestBeginning } from '../answer/longest-beginning.ts'

/**
 * Gives out placeholders such as `[mail-1]` for the personal data in a conversation, always the same for the same text,
 * and puts the data back into answers.
 */
export class Placeholders {
  readonly #byText = new Map<string, string>()
  readonly #texts = new Map<string, string>()

  for(kind: Finding['kind'], text: string): string {
    const known = this.#byText.get(text)
    if (known) return known
    const placeholder = `[${kind}-${this.#texts.size + 1}]`
    this.#byText.set(text, placeholder)
    this.#texts.set(placeholder, text)
    return placeholder
  }

  /**
   * Puts the text back where a placeholder is; only the rest of it if the first half is there already.
   * @param before what has been written in front of the text
   */
  #restore(text: string, before: string): string {
    return text.replaceAll(/\[\w+-\d+\]/g, (found, at: number) => {
      const whole = this.#texts.get(found)
      if (whole === undefined) return found
      const written = (before + text.slice(0, at)).toLowerCase()
      return whole.slice(longestBeginning(written, [whole.toLowerCase()]))
    })
  }

  /** Wraps a tokenizer so that its decoders give the original text in place of each placeholder. */
  restoring(tokenizer: Pick<Tokenizer, 'decoder'>): Pick<Tokenizer, 'decoder'> {
    return { decoder: after => this.#restoringDecoder(tokenizer.decoder(after)) }
  }

  /** Wraps one decoder. Text that may begin a placeholder is held back. */
  #restoringDecoder(decoder: TokenDecoder): TokenDecoder {
    let released = ''
    let held = ''
    return {
      push: token => {
        const text = this.#restore(held + decoder.push(token), released)
        const length = text.length - longestBeginning(text, [...this.#texts.keys()])
        held = text.slice(length)
        released += text.slice(0, length)
        return text.slice(0, length)
      },
      end: () => held + decoder.end(),
    }
  }
}
