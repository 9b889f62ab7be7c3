import type { ExecutionContext } from 'ava'
import OpenAI from 'openai'
import { type ChatTemplate, plainChat } from '../../src/compute/data/chat/chat-template.ts'
import { byteTokenizer } from '../../src/compute/data/tokenizers/byte-tokenizer.ts'
import { openGenerator } from '../../src/compute/decoder/open-generator.ts'
import type { TokenGenerator } from '../../src/compute/generate/token-generator.ts'
import type { ModelConfig } from '../../src/compute/models/registry.ts'
import { random } from '../../src/core/math/random.ts'
import { type Clock, systemClock } from '../../src/core/time/clock.ts'
import type { LanguageModel } from '../../src/pretrained/language-model.ts'
import type { Escalation } from '../../src/serve/escalation/escalation.ts'
import { ModelServer, type ModelServerInit } from '../../src/serve/model-server.ts'
import { byName, servedModel as describedModel, type ServedModel } from '../../src/serve/served-model.ts'
import { randomLanguageModel } from './random-language-model.ts'

const SETTINGS: ModelConfig = { kind: 'gpt', layers: 1, width: 16, heads: 2, context: 128 }

/** A tiny model with random parameters, whose tokens are bytes. */
export async function tinyLanguageModel(): Promise<LanguageModel> {
  const { model, memory } = await randomLanguageModel(SETTINGS, byteTokenizer.vocabulary)
  return {
    name: 'tiny',
    settings: SETTINGS,
    model,
    memory,
    tokenizer: byteTokenizer,
    chat: plainChat,
    begins: [],
    ends: [],
  }
}

interface ServedModelComponents {
  clock?: Clock
  generator?: TokenGenerator
  chat?: ChatTemplate
  begins?: readonly number[]
  others?: readonly ServedModel[]
  escalation?: Escalation
}

/** A model behind a server until the test ends, and OpenAI's client of it, which tries everything once. */
export async function servedModel(
  t: ExecutionContext,
  init: Partial<ModelServerInit> = {},
  {
    clock = systemClock,
    generator: own,
    chat = plainChat,
    begins = [],
    others = [],
    escalation,
  }: ServedModelComponents = {},
): Promise<{ client: OpenAI; url: string; server: ModelServer }> {
  const model = { ...(await tinyLanguageModel()), chat, begins }
  const generator = own ?? (await openGenerator(model, { weights: 'float32', sequences: init.places ?? 4 }))
  const server = new ModelServer(
    { clock, models: byName(describedModel(model, generator, escalation), ...others), random: random('service') },
    { port: 0, ...init },
  )
  t.teardown(async () => {
    await server.stop()
    await generator.close()
  })
  const { url } = await server.start()
  return { client: new OpenAI({ baseURL: new URL('/v1', url).href, apiKey: 'none', maxRetries: 0 }), url, server }
}
