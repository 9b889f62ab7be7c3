import { existsSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import { tokenTexts } from '../../compute/data/tokenizers/tokenizer-json.ts'
import { type AdapterSettings, adaptedLayers } from '../../compute/models/adapter.ts'
import type { Adapter } from '../../compute/models/adapter-kinds.ts'
import { describeLlama } from '../../compute/models/describe-llama.ts'
import type { ModelOutline } from '../../compute/models/outline.ts'
import { emptySoftPrompt, promptSpec } from '../../compute/models/soft-prompt.ts'
import { MurmurError } from '../../core/errors.ts'
import { failedTo } from '../../core/files/storage.ts'
import { layoutParameters } from '../../core/model/layout.ts'
import { snapshotName } from '../hub/hub-cache.ts'
import { parseHubName } from '../hub/hub-name.ts'
import { invalidModel } from '../invalid-model.ts'
import type { LanguageModel, ModelTokens } from '../language-model.ts'
import type { DescribedModel } from '../load-model.ts'
import { hubNameOf } from '../locate-model.ts'
import { type ModelMarks, marksIn } from '../model-marks.ts'
import { folderTokenizer, folderTokens } from './folder-tokens.ts'
import { folderName } from './model-folder.ts'
import {
  PEFT_CONFIG,
  PEFT_WEIGHTS,
  type PeftConfig,
  peftFolderOf,
  readPeftConfig,
  requirePeftWeights,
  unsupportedPeft,
} from './peft-config.ts'
import { elements } from './safetensors.ts'
import { type FiledTensor, findTensors } from './weight-files.ts'
import { Weights } from './weights.ts'

/** A folder that `save_pretrained` of Hugging Face's PEFT wrote. */
export interface PeftFolder extends ModelMarks {
  path: string
  name: string
  config: PeftConfig
  /** The adapter settings of a run that trains this adapter further. */
  settings: Pick<AdapterSettings, 'rank' | 'alpha' | 'targets'> | { virtualTokens: number }
  tensors: ReadonlyMap<string, FiledTensor>
}

const LORA_TENSOR = /([^.]+)\.lora_[AB]\.weight$/

/** Strips the prefixes that PEFT's wrapper adds, and the `transformer` that murmur's GPT-2 lacks around its blocks. */
const shortName = (name: string): string => name.replace(/^(base_model\.model\.)?(transformer\.)?/, '')

/**
 * Describes a PEFT adapter without reading its weights.
 * @returns undefined if the path is no PEFT adapter
 * @throws MurmurError `CHECKPOINT_INVALID`, `STORAGE_FAILED`
 */
export async function describePeft(place: string): Promise<PeftFolder | undefined> {
  const path = peftFolderOf(place)
  if (path === undefined) return undefined
  const config = await readPeftConfig(path)
  requirePeftWeights(path, file => existsSync(join(path, file)))
  const found = await findTensors(join(path, PEFT_WEIGHTS)).catch(failedTo('read the adapter', path))
  const tensors = new Map(found.tensors.map(tensor => [shortName(tensor.name), tensor]))
  if (tensors.size === 0) throw invalidModel(path, `${PEFT_WEIGHTS} holds no tensors`)
  const folder = { path, name: folderName(path), config, tensors, ...marksIn(found.metadata) }
  const { peft_type, r: rank, lora_alpha, use_rslora, num_virtual_tokens: virtualTokens = 1 } = config
  if (peft_type === 'PROMPT_TUNING') return { ...folder, settings: { virtualTokens } }
  // `target_modules` may be a pattern, or name more than the model has.
  const targets = Array.from(tensors.keys(), name => {
    const target = LORA_TENSOR.exec(name)?.[1]
    if (target && target !== 'lm_head') return target
    throw unsupportedPeft(path, `a trained ${JSON.stringify(name.slice(0, 100))}`)
  })
  // rsLoRA scales by alpha / sqrt(rank): Kalajdzievski 2023, arXiv:2312.03732.
  const alpha = use_rslora ? lora_alpha * Math.sqrt(rank) : lora_alpha
  return { ...folder, settings: { rank, alpha, targets: [...new Set(targets)].sort() } }
}

/**
 * Returns the path or Hub name of an adapter's base. An adapter from the Hub may not name files of this machine.
 * @throws MurmurError `MODEL_MISSING`
 */
export function peftBase({ path, config: { base_model_name_or_path: name, revision } }: PeftFolder): string {
  if (bringsBase(path, name)) return join(path, BASE_FOLDER)
  const isDownloaded = snapshotName(resolve(path)) !== undefined
  const local = name && !isDownloaded && [name, resolve(path, '..', name)].find(existsSync)
  if (local) return local
  // GPT-2 is older than owners on the Hub, and still goes by its short name.
  const full = name
    ?.replace(/^gpt2(-medium|-large|-xl)?$/, 'openai-community/$&')
    .replace(/^distilgpt2$/, 'distilbert/$&')
  const hub = full && (isDownloaded ? parseHubName(full) : hubNameOf(full))
  if (hub) return `hf://${hub.repository}${revision ? `@${revision}` : ''}`
  const problem = name
    ? `names the base ${JSON.stringify(name.slice(0, 200))}, which is neither your folder nor a Hub name of the form owner/name`
    : 'names no base'
  const message = `The PEFT adapter ${path} ${problem}: pass --base when training, use \`murmur serve <base> --adapter\`, or correct base_model_name_or_path in ${PEFT_CONFIG}`
  throw new MurmurError({ code: 'MODEL_MISSING', message, details: { path } })
}

/** The folder inside an exported adapter's that holds its base, if PEFT could not find that otherwise. */
export const BASE_FOLDER = 'base'

/** Whether an adapter has come with its base. Its name for that is a path at the site that exported it. */
const bringsBase = (path: string, name: string | null | undefined): boolean =>
  name?.split(/[/\\]/).at(-1) === BASE_FOLDER && existsSync(join(path, BASE_FOLDER, 'config.json'))

/**
 * Returns a warning if an adapter names another base than this one. Only names can be compared: PEFT stores no hash of
 * the base, and a sibling model has the same shapes.
 */
export function otherBaseWarning({ name, path, config }: PeftFolder, base: string): string | undefined {
  const expected = config.base_model_name_or_path
  const short = (model: string): string => basename(model.split('@')[0]!, '.gguf').toLowerCase()
  if (!expected || bringsBase(path, expected) || short(expected) === short(base)) return undefined
  return `The adapter ${name} was trained on ${JSON.stringify(expected.slice(0, 200))}: check that ${base} is the same model`
}

/**
 * Reads the tokens, chat template and end token that an adapter was trained with, which trainers save beside it.
 * @throws MurmurError `MODEL_MISMATCH` if it needs a token for which the base has no embedding; see `folderTokens`
 */
export async function peftTokens(peft: PeftFolder, base: Omit<LanguageModel, 'memory'>): Promise<ModelTokens> {
  const rows = base.model.vocabulary
  const own = await folderTokens(peft.path, { vocab_size: rows }, base)
  const { tokenizer: whole } = await folderTokenizer(peft.path, {}, base.tokenizer)
  const { jinja = '', ...named } = own.chat.source ?? {}
  const isNeeded = (text: string): boolean =>
    jinja.includes(text) || Object.entries(named).some(([name, each]) => each === text && jinja.includes(name))
  // A padding token that was added for training is never read.
  const lacking = tokenTexts(whole.json()).find(
    (text, id) => id >= rows && text !== undefined && (id < own.tokenizer.vocabulary || isNeeded(text)),
  )
  if (lacking === undefined) return own
  throw mismatch(peft, `its tokenizer has ${JSON.stringify(lacking.slice(0, 60))}, for which the base has no embedding`)
}

/**
 * Reads an adapter's LoRA matrices or soft prompt, for this base.
 * @throws MurmurError `MODEL_MISMATCH`, `CHECKPOINT_INVALID`, `STORAGE_FAILED`
 */
export async function readPeft(
  folder: PeftFolder,
  base: Pick<LanguageModel, 'model' | 'settings'> & Pick<DescribedModel, 'outlined'>,
): Promise<Adapter> {
  const peft = withOwnNames(folder, base.outlined?.outline.declared)
  const { settings, tensors } = peft
  if ('virtualTokens' in settings) {
    const { name, shape } = promptSpec(base.model, settings.virtualTokens)
    const prompt = emptySoftPrompt(base.model, settings.virtualTokens)
    const scale = embeddingScale(base) ?? 1
    prompt.values.set((await readTensor(peft, name, shape)).map(value => value / scale))
    return prompt
  }
  const { rank, alpha } = settings
  const layers = adaptedLayers(base.model, []).filter(
    ({ a, b }) => tensors.has(shortName(a)) || tensors.has(shortName(b)),
  )
  const known = new Set(layers.flatMap(({ a, b }) => [a, b].map(shortName)))
  const extra = [...tensors.keys()].find(name => !known.has(name))
  if (extra) throw mismatch(peft, `the base has no linear layer for ${JSON.stringify(extra.slice(0, 100))}`)
  const changes = []
  for (const { weight, inputs, outputs, isInputsFirst, ...names } of layers) {
    const a = await readTensor(peft, names.a, [rank, inputs])
    const b = (await readTensor(peft, names.b, [outputs, rank])).map(value => (value * alpha) / rank)
    changes.push([weight, { rank, inputs, outputs, a, b, isInputsFirst }] as const)
  }
  return new Map(changes)
}

/**
 * Renames an adapter's tensors to the base's names. It may have been trained in the class that config.json names, which
 * has other names for the same layers.
 */
function withOwnNames(peft: PeftFolder, declared: ModelOutline['declared']): PeftFolder {
  if (!declared) return peft
  const renamed = Array.from(peft.tensors, ([name, tensor]) => {
    return [
      name.startsWith(declared.prefix) ? declared.replaces + name.slice(declared.prefix.length) : name,
      tensor,
    ] as const
  })
  return { ...peft, tensors: new Map(renamed) }
}

/**
 * Returns the factor by which a base scales its embeddings. PEFT inserts a soft prompt after that, and murmur before.
 */
export const embeddingScale = ({ settings, model }: Pick<LanguageModel, 'model' | 'settings'>): number | undefined =>
  settings.kind === 'llama' ? describeLlama(settings, model.vocabulary).embeddings.scale : undefined

async function readTensor(peft: PeftFolder, name: string, shape: readonly number[]): Promise<Float32Array> {
  const tensor = peft.tensors.get(shortName(name))
  if (tensor?.shape.join() !== shape.join())
    throw mismatch(peft, `expected ${name} [${shape}], found ${tensor ? `[${tensor.shape}]` : 'none'}`)
  const values = new Float32Array(elements(shape))
  await new Weights(tensor.file, new Map([[name, tensor]]), undefined).read(
    layoutParameters([{ name, shape, part: 'adapter' }]),
    values,
  )
  return values
}

const mismatch = ({ path }: PeftFolder, problem: string): MurmurError =>
  new MurmurError({
    code: 'MODEL_MISMATCH',
    message: `The PEFT adapter ${path} does not fit this base: ${problem}`,
    details: { path },
  })
