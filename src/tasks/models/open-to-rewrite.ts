import type { MayHoldExpert } from '../../pretrained/model-marks.ts'
import { refuseSoftPrompt } from '../../pretrained/refuse-soft-prompt.ts'
import { ownDefaults, sharedChat } from '../../run/adapters/trained-chat.ts'
import { type OpenedLanguageModel, openLanguageModel } from '../../run/model/open-language-model.ts'
import type { TaskContext } from '../context.ts'
import { fetchShards } from './fetch-models.ts'
import { announceExpert } from './written-expert.ts'

export interface RewriteOptions {
  /** Whether other peers may help, who then download the model as their teacher. */
  invite?: boolean
  expert?: string | false
  shareExpert?: boolean
  from?: string[]
}

/**
 * Opens the model that `quantize` or `shrink` writes anew. With --invite it lacks what must stay at this site: the
 * expert, and the defaults that the chat template has from the site's examples.
 * @param task names the command's work in a refusal
 * @returns also the field of the JSON result that tells of a site's expert, and whether the template has lost defaults
 * @throws MurmurError `USAGE` for a soft prompt; see `openLanguageModel` and `announceExpert`
 */
export async function openToRewrite(
  { output, signal }: TaskContext,
  source: string,
  options: RewriteOptions,
  task: string,
): Promise<{ model: OpenedLanguageModel; mark: MayHoldExpert; lacksDefaults?: true }> {
  const places = { ...options, fetchShards, audience: options.invite ? 'others' : 'home' } as const
  const model = await openLanguageModel(source, places, ({ message }) => output.warn(message), signal)
  refuseSoftPrompt(model, task)
  const mark = announceExpert(output, model, options)
  const withheld = options.invite && ownDefaults(model.chat)
  if (!withheld) return { model, mark }
  output.warn(`Requests must bring ${withheld}: in the chat template, that would go to other peers`)
  return { model: { ...model, chat: sharedChat(model.chat) }, mark, lacksDefaults: true }
}
