import * as z from 'zod'
import { declareProtocol } from '../../core/protocols.ts'
import { receiveMessage, sendMessage } from '../../network/messages.ts'
import { serve } from '../../network/request.ts'
import type { AveragerComponents } from '../averager.ts'

const FORMER_PROTOCOL = declareProtocol({
  id: '/murmuration/sparse/1.0.0',
  schemas: { question: z.object({ type: z.string() }) },
  deadlineMs: 15_000,
  discloses: 'protocol',
  inSecureRun: 'refused',
})

const NO_HASH = '0'.repeat(16)

/** Holdings in the former format: a model that is ahead of any other, and that no updates lead to. */
const OUT_OF_REACH = { base: NO_HASH, counts: { [NO_HASH]: 2 ** 48 }, kept: {}, step: 0, isClosed: false }

/**
 * Answers sites of the release with sparse/1.0.0, which would otherwise take this one for unreachable, and train apart
 * in silence. Told that updates cannot bring it here, such a site asks for the model instead, and the version of that
 * protocol makes it tell its user to upgrade.
 */
export async function answerFormerRelease(
  components: Pick<AveragerComponents, 'transport' | 'clock' | 'shards' | 'partners' | 'training'>,
): Promise<void> {
  const { transport, clock, shards, partners, training } = components
  const { name } = shards[0]!
  await serve({ transport, clock }, FORMER_PROTOCOL, async (channel, inner) => {
    const { type } = await receiveMessage(channel, FORMER_PROTOCOL.schemas.question, inner)
    // Such a site, at the end of its run, would wait for the vote of every site that answers.
    const hasFinished = partners(name).includes(channel.peer) && !training(name).includes(channel.peer)
    if (type === 'holdings' && !hasFinished) await sendMessage(channel, OUT_OF_REACH, inner)
  })
}
