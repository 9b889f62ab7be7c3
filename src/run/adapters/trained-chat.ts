import type { ChatTemplate } from '../../compute/data/chat/chat-template.ts'
import { jinjaChat } from '../../compute/data/chat/jinja-chat.ts'
import { plainTemplate, systemPreamble, toolPreamble } from '../../compute/data/chat/own-templates.ts'
import { usedVariables, withDefaults } from '../../compute/data/chat/template-defaults.ts'
import { KEEP_OWN_CALLS, supportOf } from '../../compute/data/chat/tool-chat.ts'
import {
  type PromptProbe,
  probeFailure,
  promptProbes,
  trainedThought,
} from '../../compute/data/examples/prompt-probes.ts'
import type { SitePrompt } from '../../compute/data/examples/site-prompt.ts'
import { placeholderContent } from '../../compute/data/paths/placeholders.ts'
import type { TextConfig } from '../../compute/data/text-data.ts'
import type { WarningReason } from '../../core/events/warnings.ts'
import type { ModelTokens } from '../../pretrained/language-model.ts'
import type { RunSpecification } from '../specification/schema.ts'

interface SiteChat extends ChatTemplate {
  /** Present if the template has defaults that only this site knows. */
  readonly own?: { shared: ChatTemplate; scored: ChatTemplate; defaults: readonly string[] }
  readonly probes?: () => PromptProbe[]
}

/**
 * Returns the chat template that gives the prompts which a run has trained on: with the examples' system message and
 * variables as defaults, and with tools. All of that is in the template's source, so that exported models have it too.
 * @param site what this site's examples share; their system message replaces `data.system`
 */
export function trainedChat(
  model: ModelTokens,
  { data }: Pick<RunSpecification, 'data'>,
  { systemMessage, promptTraits }: SitePrompt = {},
): SiteChat {
  const { chat, tokenizer } = model
  if (data.kind !== 'text' || (systemMessage === undefined && !promptTraits && !hasExamples(data))) return chat
  const { jinja, ...tokens } = chat.source ?? { jinja: plainTemplate(tokenizer, model) }
  const keepsCalls = promptTraits?.hasOwnCalls ? KEEP_OWN_CALLS : ''
  const base = chat.source && !keepsCalls ? chat : jinjaChat(keepsCalls + jinja, tokens)
  const site = { systemMessage: systemMessage ?? data.system, promptTraits }
  const variables = usedVariables(jinja, promptTraits?.variables)
  const thought = trainedThought(base, site)
  // A base without a syntax for tool calls loses nothing by getting ours, which another site may have trained.
  const { hasSyntax, isComplete } = supportOf(chat)
  const keepsSyntax = promptTraits ? !promptTraits.hasTools && hasSyntax : isComplete
  const tools = keepsCalls || (keepsSyntax ? '' : toolPreamble(chat))
  const template = (system: string | undefined, defaults: Parameters<typeof withDefaults>[1]): ChatTemplate =>
    jinjaChat(withDefaults(systemPreamble(system) + tools + jinja, defaults), tokens)
  const defaults = [
    site.systemMessage !== data.system && 'system message',
    Object.keys(variables).length > 0 && 'template variables',
    thought !== '' && 'empty think block',
  ].filter(name => typeof name === 'string')
  const own = defaults.length > 0 && {
    shared: template(data.system, {}),
    scored: template(site.systemMessage, { variables }),
    defaults,
  }
  return Object.assign(template(site.systemMessage, { variables, thought }), {
    probes: () => promptProbes(base, site),
    ...(own && { own }),
  })
}

/** Returns the template for other peers: without anything that comes from a site's own examples. */
export const sharedChat = (chat: SiteChat): ChatTemplate => chat.own?.shared ?? chat

/**
 * Returns the template for scoring examples. Think tags belong to the answer there, as in training, so that losses
 * count the same tokens.
 */
export const scoredChat = (chat: SiteChat): ChatTemplate => chat.own?.scored ?? chat

/** Names what `sharedChat` leaves out, as in "the system message of this site's examples"; undefined for nothing. */
export const ownDefaults = ({ own }: SiteChat): string | undefined =>
  own && `the ${new Intl.ListFormat('en').format(own.defaults)} of this site's examples`

/** Whether `promptWarning` has anything to compare with. */
export const isTrainedChat = (chat: SiteChat): boolean => chat.probes !== undefined

/**
 * Renders invented requests, and returns a warning if their prompts differ from those of training. Returns undefined if
 * they agree, or if no examples were trained.
 * @param what the name of the server or file, for the start of a sentence
 * @param render builds prompts as that server or file does
 */
export function promptWarning(
  what: string,
  chat: SiteChat,
  render: ChatTemplate = chat,
): { reason: WarningReason; message: string } | undefined {
  const failure = probeFailure(chat.probes?.() ?? [], render)
  if (failure === undefined) return undefined
  const message = `${what} does not give the prompts that were trained: ${failure}. Answers may be worse than the report says`
  return { reason: 'prompt-differs', message }
}

/**
 * Whether a run trained on examples and not on plain text. A checkpoint that was passed on lacks the site's record of
 * that, but its settings and file names tell.
 */
function hasExamples({ paths, system, fields }: TextConfig): boolean {
  if (system !== undefined || placeholderContent(paths) === 'examples') return true
  return fields ? !fields.text : paths.some(path => /\.jsonl?\b/i.test(path))
}
