import { openTokenizer, type TokenizerConfig } from '../../compute/data/open-tokenizer.ts'
import { expertsOf } from '../../compute/models/registry.ts'
import { isSequenceModel } from '../../compute/models/sequence-model.ts'
import { emptySoftPrompt } from '../../compute/models/soft-prompt.ts'
import type { Trainer } from '../../compute/trainer/trainer.ts'
import { MurmurError } from '../../core/errors.ts'
import { sharedFloats } from '../../core/parameters.ts'
import { openGguf } from '../../pretrained/gguf/open-gguf.ts'
import type { LanguageModel } from '../../pretrained/language-model.ts'
import { promptedModel } from '../adapters/adapted-model.ts'
import { GrowingAdapter } from '../adapters/growing-adapter.ts'
import { trainedChat } from '../adapters/trained-chat.ts'
import { textModelOf } from '../checkpoint/checkpoint-model.ts'
import { keptModel } from '../model-files/kept-model.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { runLanguageModel } from './run-language-model.ts'

export interface TrainedModelInit {
  specification: RunSpecification
  /** With its file where this machine keeps it. @default as the specification names it */
  tokenizer?: TokenizerConfig
  trainer: Trainer
}

export interface TrainedLanguageModel extends LanguageModel {
  /** Puts the trainer's newest parameters into `memory`. Calls must not overlap. */
  read(): Promise<unknown>
}

/**
 * The language model that a peer trains, with room for its parameters: see `NewestParameters`.
 * @throws MurmurError `USAGE` if it is no language model, or the peer holds only a part of it
 */
export async function trainedLanguageModel(init: TrainedModelInit): Promise<TrainedLanguageModel> {
  const { specification, trainer } = init
  const { data } = specification
  const config = init.tokenizer ?? (data.kind === 'text' ? data.tokenizer : undefined)
  const { layout, slice, stage } = trainer
  if (slice || stage || expertsOf(specification.model) !== undefined) {
    throw usage('Expected a peer with the whole model to answer questions, got one with a part of it')
  }
  const { kind } = specification.model
  if (specification.model.kind === 'adapter') {
    const base = await openGguf(await keptModel(specification.base!))
    const tuned = { ...base, chat: trainedChat(base.chat, specification), name: specification.name }
    if (specification.model.virtualTokens) {
      const prompt = emptySoftPrompt(base.model, specification.model.virtualTokens)
      return { ...promptedModel(tuned, prompt), read: () => trainer.snapshot(0, prompt.values) }
    }
    const adapter = new GrowingAdapter(base, specification.model, trainer)
    return { ...tuned, read: () => adapter.update() }
  }
  const notText = () => usage(`Expected a language model to answer questions, such as gpt, got one of kind ${kind}`)
  if (!config) throw notText()
  const tokenizer = await openTokenizer(config, process.cwd())
  const model = await textModelOf(specification, tokenizer)
  if (!isSequenceModel(model)) throw notText()
  const memory = { layout, parameters: sharedFloats(layout.length) }
  const opened = runLanguageModel(specification, { model, memory, tokenizer })
  return { ...opened, read: () => trainer.snapshot(0, memory.parameters) }
}

function usage(message: string): MurmurError {
  return new MurmurError({ code: 'USAGE', message })
}
