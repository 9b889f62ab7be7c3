import * as z from 'zod'
import { plainChat } from '../../compute/data/chat/chat-template.ts'
import { jinjaChat } from '../../compute/data/chat/jinja-chat.ts'
import { huggingFaceTokenizer } from '../../compute/data/tokenizers/huggingface-tokenizer.ts'
import type { TokenizerJson } from '../../compute/data/tokenizers/tokenizer-json.ts'
import { MurmurError } from '../../core/errors.ts'
import type { Clock } from '../../core/time/clock.ts'
import { parseJson } from '../../network/messages.ts'
import type { PeerId, Transport } from '../../network/transport.ts'
import type { LanguageModel } from '../../pretrained/language-model.ts'
import { sharedChat } from '../../run/adapters/trained-chat.ts'
import { fetchFile, serveFile } from '../transfer/file-protocol.ts'
import { MOST_TOKENS } from './offer.ts'

/**
 * A model's tokenizer, chat template and special tokens. They are all that a peer without a model of its own needs to
 * send requests to a remote one.
 */
export type Language = Pick<LanguageModel, 'tokenizer' | 'chat' | 'begins' | 'ends'>

const tokens = z.array(z.int().min(0).max(MOST_TOKENS)).max(64)

const schema = z.object({
  /** The tokenizer's `Tokenizer.id`. */
  id: z.string().min(1).max(128),
  tokenizer: z.custom<TokenizerJson>(value => typeof value === 'object' && value !== null),
  chat: z.object({ jinja: z.string(), bos_token: z.string().optional(), eos_token: z.string().optional() }).optional(),
  begins: tokens,
  ends: tokens,
})

/** Sends the `Language` of this peer's model to peers that ask. */
export async function serveLanguage(
  components: { transport: Transport; clock: Clock },
  { tokenizer, chat, begins, ends }: Language,
): Promise<void> {
  const { id } = tokenizer
  const content = { id, tokenizer: tokenizer.json(), chat: sharedChat(chat).source, begins, ends }
  await serveFile(components, 'language', Buffer.from(JSON.stringify(content)))
}

/** Fetches the `Language` of a peer's model. @throws MurmurError `MESSAGE_INVALID`; see `fetchFile` */
export async function fetchLanguage(
  components: { transport: Transport; clock: Clock },
  peer: PeerId,
  signal: AbortSignal,
): Promise<Language> {
  const content = await fetchFile(components, peer, 'language', signal)
  try {
    const { id, tokenizer, chat, begins, ends } = schema.parse(parseJson(content))
    const { jinja, ...special } = chat ?? {}
    return {
      tokenizer: await huggingFaceTokenizer(tokenizer, id),
      chat: jinja === undefined ? plainChat : jinjaChat(jinja, special),
      begins,
      ends,
    }
  } catch (cause) {
    const message = `Peer ${peer} sent an invalid tokenizer or chat template`
    throw new MurmurError({ code: 'MESSAGE_INVALID', message, details: { peer }, cause })
  }
}
