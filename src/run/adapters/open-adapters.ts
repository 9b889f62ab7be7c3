import { usage } from '../../core/errors.ts'
import {
  describePeft,
  otherBaseWarning,
  type PeftFolder,
  peftTokens,
  readPeft,
} from '../../pretrained/huggingface/read-peft.ts'
import type { ModelTokens } from '../../pretrained/language-model.ts'
import type { ModelUse } from '../checkpoint/model-audience.ts'
import type { OpenedLanguageModel } from '../model/open-language-model.ts'
import { describeBase } from '../model-files/cached-model-path.ts'
import { convertedFolder, modelHash } from '../model-files/converted-folder.ts'
import { ModelCache } from '../model-files/model-cache.ts'
import { type OpenedAdapter, openAdapter } from './open-adapter.ts'
import { storedSitePrompt } from './stored-system-message.ts'
import { promptWarning, trainedChat } from './trained-chat.ts'

type Base = Omit<OpenedLanguageModel, 'memory'>
type ServedTokens = Pick<ModelTokens, 'tokenizer' | 'chat' | 'begins' | 'ends'>
type ServedAdapter = Pick<OpenedAdapter, 'name' | 'changes'> & ServedTokens & { round?: number }
type OnProblem = (problem: { message: string }) => void

/**
 * Opens several adapters that are to be served on one base model.
 * @param paths run directories, checkpoints or PEFT folders
 * @param onProblem called for each damaged checkpoint that was passed over, for a doubtful base, and for prompts that
 * were not trained
 * @returns the adapters by the names of their runs or folders; a further round of a run is called `<name>@<round>`
 * @throws MurmurError `USAGE` for two models with the same name; see `openAdapter`
 */
export async function openAdapters(
  paths: readonly string[],
  base: Base,
  onProblem: OnProblem,
  signal: AbortSignal,
  use: ModelUse,
): Promise<ReadonlyMap<string, ServedAdapter>> {
  const current = await modelHash(base.path, signal)
  const openRun = async (place: string): Promise<ServedAdapter> => {
    const hashOf = (pinned: string): Promise<string> => modelHash(base.path, signal, pinned)
    const { name, changes, ...run } = await openAdapter(place, { ...base, sha256: current, hashOf }, onProblem, use)
    // The conversion of the folder that the run pins may have other tokens.
    const pinned = run.specification.base
    const isOther = pinned && pinned.sha256 !== current
    if (isOther) await convertedFolder(base.path, new ModelCache(), { signal }, [pinned.sha256])
    const own = isOther ? await describeBase(pinned) : base
    return {
      name,
      round: run.specification.round ?? 1,
      changes,
      ...servedTokens(own),
      chat: trainedChat(own, run.specification, await storedSitePrompt(run)),
    }
  }
  const adapters = new Map<string, ServedAdapter>()
  for (const place of paths) {
    const peft = await describePeft(place)
    const adapter = await (peft ? openPeft(peft, base, onProblem) : openRun(place))
    const isOtherRound = adapter.round && (adapters.get(adapter.name)?.round ?? adapter.round) !== adapter.round
    const name = isOtherRound ? `${adapter.name}@${adapter.round}` : adapter.name
    if (name === base.name || adapters.has(name))
      throw usage(`Expected models of different names, got two that are called ${name}`)
    const differs = promptWarning(`The chat template of ${name}`, adapter.chat)
    if (differs) onProblem(differs)
    adapters.set(name, adapter)
  }
  return adapters
}

async function openPeft(peft: PeftFolder, base: Base, onProblem: OnProblem): Promise<ServedAdapter> {
  const changes = await readPeft(peft, base)
  const message = otherBaseWarning(peft, base.name)
  if (message) onProblem({ message })
  const own = await peftTokens(peft, base)
  if (own.tokenizer.vocabulary > base.tokenizer.vocabulary)
    throw usage(
      `The tokenizer of the adapter ${peft.name} has ${own.tokenizer.vocabulary} tokens, and that of the base only ${base.tokenizer.vocabulary}: serve it alone, with \`murmur serve ${peft.path}\``,
    )
  return { name: peft.name, changes, ...servedTokens(own) }
}

const servedTokens = ({ tokenizer, chat, begins, ends }: ModelTokens): ServedTokens => ({
  tokenizer,
  chat,
  begins,
  ends,
})
