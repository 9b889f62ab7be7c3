import type { LanguageModel } from '../language-model.ts'
import type { GgufHeader } from './gguf-header.ts'

// Phi-3's special tokens swallow the whitespace behind them. GGUF has no key for that: llama.cpp goes by the model's name.
const NAME = /phi-?3/i
const EXCEPTIONS = ['<unk>', '<s>', '<|endoftext|>']

/** Whether a file's special token swallows the whitespace behind it. */
export function stripsSpaces(metadata: GgufHeader['metadata'], token: string): boolean {
  const isPhi3 = metadata.get('general.architecture') === 'phi3' && NAME.test(String(metadata.get('general.name')))
  return isPhi3 && !EXCEPTIONS.includes(token)
}

/** Returns the `general.name` under which llama.cpp tokenizes a model's chats as they were trained. */
export function nameForLlamaCpp(
  { name, tokenizer }: Pick<LanguageModel, 'name' | 'tokenizer'>,
  architecture: unknown,
): string {
  if (architecture !== 'phi3' || NAME.test(name)) return name
  const { added_tokens: added = [] } = tokenizer.json()
  // llama.cpp fails to load a file of that name which lacks one of these.
  const hasAll = ['</s>', ...EXCEPTIONS].every(text => added.some(({ content }) => content === text))
  return hasAll && added.some(({ rstrip }) => rstrip) ? `${name} (Phi-3)` : name
}
