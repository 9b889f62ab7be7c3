import type { TokenGenerator } from '../compute/generate/token-generator.ts'
import type { LanguageModel } from '../pretrained/language-model.ts'
import type { Escalation } from './escalation/escalation.ts'

/** A model that answers requests under one name. Its generator may hold the weights in another form than the model. */
export interface ServedModel extends Pick<LanguageModel, 'name' | 'tokenizer' | 'chat' | 'begins' | 'ends'> {
  generator: TokenGenerator
  /** The Hub name or path that it was opened by, which requests may use too. */
  alias?: string | undefined
  /** Number of parameters. */
  parameters: number
  /** The round of training that gave the model, and its hash. Set where rounds replace each other under one name. */
  version?: { round: number; hash: string } | undefined
  /** Holds the model open for one request, until the result is disposed of. Present where the model may be replaced. */
  hold?(): Disposable
  /** Returns whether all machines that lend layers are there, and looks for those that are not. @default true */
  checkLenders?: (() => boolean) | undefined
  /** The larger remote models that requests may be passed to; undefined where the model answers alone. */
  escalation?: Escalation | undefined
}

/** The served models by name. The first one answers requests that name none. */
export type ServedModels = ReadonlyMap<string, ServedModel>

export function byName(...models: readonly ServedModel[]): ServedModels {
  return new Map(models.map(model => [model.name, model]))
}

export function servedModel(
  {
    name,
    tokenizer,
    chat,
    begins,
    ends,
    memory,
  }: Omit<LanguageModel, 'memory'> & {
    memory: Pick<LanguageModel['memory'], 'layout'>
  },
  generator: TokenGenerator,
  escalation?: Escalation,
): ServedModel {
  return { name, tokenizer, chat, begins, ends, generator, parameters: memory.layout.length, escalation }
}
