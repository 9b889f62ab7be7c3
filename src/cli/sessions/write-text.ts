import { plainChat } from '../../compute/data/chat/chat-template.ts'
import { TextGenerator } from '../../compute/generate/generator.ts'
import { usage } from '../../core/errors.ts'
import { openWriter } from '../../tasks/models/open-writer.ts'
import type { WriterOptions } from '../../tasks/options.ts'
import type { CommandContext } from '../terminal/context.ts'

interface GenerateOptions extends WriterOptions {
  prompt: string
  chat?: boolean
  tokens: number
  temperature: number
  topK: number
  topP: number
  seed: number
}

/**
 * Runs `murmur generate`: prints a model's continuation of the prompt while it is generated.
 * @throws MurmurError see `openWriter`
 */
export async function writeText(context: CommandContext, options: GenerateOptions, path: string): Promise<void> {
  const { output, signal } = context
  const { prompt, chat, tokens: count, temperature, topK, topP, seed } = options
  if ((chat ? prompt.trim() : prompt) === '') throw usage('Expected some text after --prompt, got none')

  await using resources = new AsyncDisposableStack()
  const room = { tokens: Buffer.byteLength(prompt) + count }
  const { opened, generator } = await openWriter(context, path, options, room, resources)
  if (chat && opened.chat === plainChat)
    output.warn('The model has no chat template, so it continues the prompt as plain text')
  let text = ''
  if (!output.json && !chat) await output.stream(prompt, signal)
  const texts = new TextGenerator(generator, opened.tokenizer)
  const asked = chat ? opened.chat([{ role: 'user', content: prompt }]) : prompt
  const begins = chat && opened.chat !== plainChat ? [] : opened.begins // a model's own template writes them
  const init = { prompt: asked, count, temperature, topK, topP, seed, begins, ends: opened.ends }
  for await (const piece of texts.text(init, signal)) {
    text += piece
    if (!output.json) await output.stream(piece, signal)
  }
  if (output.json)
    output.result({ checkpoint: opened.path, step: opened.step, prompt, text, tokens: count, seed }, () => '')
  else await output.stream('\n', signal)
}
