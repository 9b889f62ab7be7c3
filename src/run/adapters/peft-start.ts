import type { Tokenizer } from '../../compute/data/tokenizers/tokenizer.ts'
import { tokenTexts } from '../../compute/data/tokenizers/tokenizer-json.ts'
import { adaptedLayers } from '../../compute/models/adapter.ts'
import { isSoftPrompt } from '../../compute/models/adapter-kinds.ts'
import { SOFT_PROMPT } from '../../compute/models/soft-prompt.ts'
import { MurmurError } from '../../core/errors.ts'
import { otherBaseWarning, type PeftFolder, peftTokens, readPeft } from '../../pretrained/huggingface/read-peft.ts'
import { streamModel } from '../../pretrained/streamed-model.ts'
import { describeBase } from '../model-files/cached-model-path.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { trainedChat } from './trained-chat.ts'

/**
 * Reads a PEFT adapter as the first parameters of a run. Layers that the adapter leaves out get no values: with A and B
 * both zero they get no gradient, as in PEFT.
 * @returns the values by parameter name, warnings for the user, and the check `requireTokens`. Call that only if the
 * values are used: a resumed run does not need them.
 * @throws MurmurError `MODEL_MISMATCH` if the run trains another kind of adapter; see `readPeft`
 */
export async function peftStart(
  peft: PeftFolder,
  { model, base: file, data }: Pick<RunSpecification, 'model' | 'base'> & Partial<Pick<RunSpecification, 'data'>>,
): Promise<{ values: ReadonlyMap<string, Float32Array>; warnings: string[]; requireTokens(): void }> {
  const { path, settings } = peft
  const message = `The PEFT adapter ${path} needs a run with a base and adapter: ${JSON.stringify(settings)}`
  const mismatch = new MurmurError({ code: 'MODEL_MISMATCH', message, details: { path } })
  if (!file || model.kind !== 'adapter') throw mismatch
  const base = await streamModel(await describeBase(file))
  const adapter = await readPeft(peft, base)
  const question = [{ role: 'user', content: 'Hello' }] as const
  const { chat, tokenizer } = await peftTokens(peft, base)
  const warnings = [
    otherBaseWarning(peft, file.file),
    data &&
      ![base.chat, trainedChat(base, { data })].some(own => own(question) === chat(question)) &&
      `The adapter ${peft.name} has another chat template or system message than this run, which uses the base's template and data.system`,
  ].filter(line => typeof line === 'string')
  const requireTokens = (): void => requireSameTokens(peft, tokenizer, base.tokenizer)
  if (model.virtualTokens !== (isSoftPrompt(adapter) ? adapter.virtualTokens : undefined)) throw mismatch
  if (isSoftPrompt(adapter)) return { values: new Map([[SOFT_PROMPT, adapter.values]]), warnings, requireTokens }
  const layers = adaptedLayers(base.model, model.targets)
  const fits = 'rank' in settings && settings.rank === model.rank
  if (!fits || layers.length !== adaptedLayers(base.model, settings.targets).length) throw mismatch
  const values = new Map<string, Float32Array>()
  for (const [name, change] of adapter) {
    const layer = layers.find(({ weight }) => weight === name)
    if (!layer) throw mismatch
    const b = change.b.map(value => (value * model.rank) / model.alpha)
    values.set(layer.a, change.a).set(layer.b, b)
  }
  return { values, warnings, requireTokens }
}

/**
 * Refuses an adapter whose tokenizer differs from the base's. A run uses the base's tokenizer, which would read other
 * words in the token ids that the adapter has learnt.
 */
function requireSameTokens({ path }: PeftFolder, own: Tokenizer, base: Tokenizer): void {
  const [texts, others] = [tokenTexts(own.json()), tokenTexts(base.json())]
  // A GGUF file may spell the same token otherwise.
  const differs = (id: number): boolean => others[id] === undefined || own.decode([id]) !== base.decode([id])
  const id = texts.findIndex((text, id) => text !== undefined && text !== others[id] && differs(id))
  if (id < 0) return
  const shown = (text?: string): string => (text === undefined ? 'none' : JSON.stringify(text.slice(0, 60)))
  const message = `The tokenizer of the PEFT adapter ${path} has ${shown(texts[id])} as token ${id}, but the base has ${shown(others[id])}: copy the adapter's tokenizer files into a copy of the base, and pass that as --base`
  throw new MurmurError({ code: 'MODEL_MISMATCH', message, details: { path, token: id } })
}
