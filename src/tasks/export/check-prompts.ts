import type { ChatTemplate } from '../../compute/data/chat/chat-template.ts'
import { asInLlamaCpp } from '../../compute/data/chat/template-defaults.ts'
import { probeFailure, promptProbes } from '../../compute/data/examples/prompt-probes.ts'
import { describeGguf } from '../../pretrained/gguf/open-gguf.ts'
import { folderTokens } from '../../pretrained/huggingface/folder-tokens.ts'
import { isTrainedChat, ownDefaults, promptWarning } from '../../run/adapters/trained-chat.ts'
import type { Reporter } from '../context.ts'

// Checks that an exported model's chat template gives the prompts that training used. Templates are read back from the
// files, because their prompts also depend on the special tokens that were written beside them.

/**
 * Prints the site's defaults in the chat template, such as a system message. Whoever passes the export on should know
 * that it holds them.
 */
export function sayDefaults(output: Reporter, chat: ChatTemplate): void {
  const own = ownDefaults(chat)
  if (own) output.line(`The chat template holds ${own}, as its default`)
}

export async function checkFolder(output: Reporter, folder: string, chat: ChatTemplate): Promise<void> {
  if (isTrainedChat(chat)) check(output, folder, chat, (await folderTokens(folder, {})).chat)
}

export async function checkGguf(output: Reporter, path: string, chat: ChatTemplate): Promise<void> {
  if (isTrainedChat(chat)) check(output, path, chat, asInLlamaCpp((await describeGguf(path)).chat))
}

/**
 * Checks the template of an Ollama Modelfile. It only imitates the chat template, so a pretrained model's is checked
 * too.
 */
export function checkModelfile(output: Reporter, path: string, chat: ChatTemplate, written: ChatTemplate): void {
  check(output, path, chat, written)
  const failure = isTrainedChat(chat) ? undefined : probeFailure(promptProbes(chat), written)
  if (failure) output.warn(`${path} does not give the prompts of the model's chat template: ${failure}`)
}

function check(output: Reporter, path: string, chat: ChatTemplate, written: ChatTemplate): void {
  const differs = promptWarning(path, chat, written)
  if (differs) output.warn(differs.message)
}
