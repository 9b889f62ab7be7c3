import { shippedText } from '../../compute/data/paths/placeholders.ts'
import { openGenerator } from '../../compute/decoder/open-generator.ts'
import { TextGenerator } from '../../compute/generate/generator.ts'
import { textModel } from '../../run/checkpoint/checkpoint-model.ts'
import { openCheckpoint } from '../../run/checkpoint/open-checkpoint.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'

const TOKENS = 100

/** The temperature is lower than `generate`'s: after so few steps, the less probable tokens rarely continue a word. */
export const TEMPERATURE = 0.6

/** What models write after the same prompt. */
export interface DemoSamples {
  prompt: string
  averaged: string
  alone?: string
}

/**
 * Lets the run's model continue a sentence, with the swarm's averaged parameters and with a lone peer's.
 * @param checkpoint any checkpoint of the run
 * @returns undefined for a model that writes no text
 */
export async function sampleTexts(
  checkpoint: string,
  { averaged, alone }: { averaged: Float32Array; alone?: Float32Array },
  model: string | undefined,
  signal: AbortSignal,
): Promise<DemoSamples | undefined> {
  const opened = await openCheckpoint(checkpoint, () => {})
  let prompt = promptFor(opened.specification)
  const write = async (parameters: Float32Array): Promise<string | undefined> => {
    const text = await textModel({ ...opened, state: { ...opened.state, parameters } }, { model })
    if (!text) return undefined
    const generator = await openGenerator({ settings: opened.specification.model, ...text }, { signal })
    const texts = new TextGenerator(generator, text.tokenizer)
    try {
      while (prompt !== '' && text.tokenizer.encode(prompt).length >= generator.context) prompt = prompt.slice(0, -1)
      if (prompt === '') return undefined
      let written = ''
      for await (const piece of texts.text({ prompt, count: TOKENS, temperature: TEMPERATURE, seed: 0 }, signal))
        written += piece
      return written
    } finally {
      await generator.close()
    }
  }
  const text = await write(averaged)
  return text === undefined ? undefined : { prompt, averaged: text, alone: alone && (await write(alone)) }
}

/** The beginning of a sentence of the run's text. */
function promptFor({ data }: RunSpecification): string {
  return data.kind === 'text' && data.paths.includes(shippedText) ? 'Call me Ishmael. Some years ago' : 'The '
}
