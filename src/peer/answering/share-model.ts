import { tokenSet } from '../../compute/data/tokenizers/tokenizer.ts'
import type { TokenGenerator } from '../../compute/generate/token-generator.ts'
import { statusTopic } from '../../network/membership/membership.ts'
import { AnswerHost, type AnswerHostComponents } from './answer-host.ts'
import { answeringGroup } from './answering-group.ts'
import { type Language, serveLanguage } from './language.ts'

/** A model with all that another peer needs to send it requests. */
export interface SharedModel extends Language {
  name: string
  parameters: number
  generator: TokenGenerator
}

export type SharingComponents = Omit<AnswerHostComponents, 'generator'>

/** Lets other peers send inference requests to a model, and fetch its tokenizer and chat template. */
export async function shareModel(components: SharingComponents, model: SharedModel): Promise<void> {
  const { name, parameters, tokenizer, generator } = model
  await serveLanguage(components, model)
  const offer = { model: name, parameters, tokens: tokenSet(tokenizer) }
  await new AnswerHost({ ...components, generator }, offer).start()
}

/** Shares a model as `shareModel` does, at a peer that trains. Those that ask are members of its run. */
export async function shareTrained(components: SharingComponents, model: SharedModel, run: string): Promise<void> {
  await shareModel(components, model)
  // Peers with a topic in common are introduced to each other.
  await components.transport.subscribe(statusTopic(answeringGroup(run)), () => 'ignore')
}
