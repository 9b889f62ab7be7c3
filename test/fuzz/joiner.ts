import { plainChat } from '../../src/compute/data/chat/chat-template.ts'
import { byteTokenizer } from '../../src/compute/data/tokenizers/byte-tokenizer.ts'
import { tokenizerJson } from '../../src/compute/data/tokenizers/open-tokenizer.ts'
import { MurmurError } from '../../src/core/errors.ts'
import { silentTelemetry } from '../../src/core/events/telemetry.ts'
import { random } from '../../src/core/math/random.ts'
import type { Clock } from '../../src/core/time/clock.ts'
import { RunAccess } from '../../src/network/access/run-access.ts'
import { KEY_BYTES, SigningKey } from '../../src/network/access/signatures.ts'
import { ticketForAll } from '../../src/network/access/ticket.ts'
import { answerWithPeers, askForPeers, PEERS_PROTOCOL } from '../../src/network/libp2p/peers-protocol.ts'
import { request } from '../../src/network/request.ts'
import type { PeerId, Transport } from '../../src/network/transport.ts'
import { AnswerHost } from '../../src/peer/answering/answer-host.ts'
import { fetchLanguage, serveLanguage } from '../../src/peer/answering/language.ts'
import { askForOffer } from '../../src/peer/answering/offer.ts'
import { RemoteModels } from '../../src/peer/answering/remote-models.ts'
import { fetchRun, serveRun } from '../../src/peer/connection/run-protocol.ts'
import { askForExpert, ExpertAssignments } from '../../src/peer/shards/placement/assign-experts.ts'
import { askForResources } from '../../src/peer/training/resources/resources-protocol.ts'
import { ResourceServer } from '../../src/peer/training/resources/serve-resources.ts'
import { fetchFile, serveFile } from '../../src/peer/transfer/file-protocol.ts'
import { serveModels } from '../../src/peer/transfer/models/serve-models.ts'
import { canonicalSpecification } from '../../src/run/specification/run-id.ts'
import type { RunSpecification } from '../../src/run/specification/schema.ts'
import { countingModel, guestPlaces, TOKENS, VOCABULARY } from '../support/answering-mesh.ts'
import { borrowSmallLoan, serveSmallLoans } from './small-loan.ts'
import { fetchSmallModel, smallModel } from './small-model.ts'

interface JoinerComponents {
  transport: Transport
  clock: Clock
}

const EXPERTS = 2

/** Of a private run. */
const [KEY, RUN, SECRET] = [new SigningKey(Buffer.alloc(KEY_BYTES, 1)), 'f'.repeat(32), Buffer.alloc(16, 2)]

/** Peers lend blocks of whole models alone. */
const isWhole = ({ stages, slices }: RunSpecification): boolean => stages === undefined && slices === undefined

/** Serves what a program serves beside its peer, for those who want to join. */
export async function serveJoiners(
  { transport, clock }: JoinerComponents,
  specification: RunSpecification,
  router = new Uint8Array(1000),
): Promise<void> {
  await serveRun(transport, canonicalSpecification(specification))
  await serveFile({ transport, clock }, 'router', router)
  await serveFile({ transport, clock }, 'tokenizer', await tokenizerJson({ kind: 'bytes' }, '/'))
  await new ExpertAssignments(clock, { id: transport.id, own: [0], experts: EXPERTS, timeout: 1000 }).serve(transport)
  // Its transport is not used: it would keep strangers from everything else.
  await new RunAccess({ clock }).guard(transport, ticketForAll(KEY, RUN, 0, 0, SECRET))
  await serveModels({ transport, clock, find: () => smallModel })
  if (isWhole(specification)) await serveSmallLoans({ transport, clock })
  const own = () => ({ memory: 2 ** 30, tokensPerSecond: null })
  await new ResourceServer({ transport, clock, random: random(transport.id), own }).start()
  const offer = { model: 'counting', parameters: 1000, tokens: TOKENS }
  const answering = { transport, clock, telemetry: silentTelemetry, generator: countingModel(), places: guestPlaces(9) }
  await new AnswerHost(answering, offer).start()
  await serveLanguage({ transport, clock }, { tokenizer: byteTokenizer, chat: plainChat, begins: [], ends: [1] })
  await transport.handle(PEERS_PROTOCOL.id, (channel, signal) =>
    answerWithPeers(channel, async () => [{ id: transport.id, addresses: transport.addresses() }], signal),
  )
}

/**
 * Asks a peer for all of it.
 * @throws whatever is no refusal to believe the answer
 */
export async function askAsJoiner(
  components: JoinerComponents,
  peer: PeerId,
  specification: RunSpecification,
  signal: AbortSignal,
): Promise<void> {
  const { transport } = components
  const questions = [
    () => fetchRun(components, peer, undefined, signal),
    () => fetchFile(components, peer, 'router', signal),
    () => fetchFile(components, peer, 'tokenizer', signal),
    () => fetchSmallModel(components, peer, signal),
    () => askForExpert(components, peer, EXPERTS, signal),
    () => request(transport.open(peer, PEERS_PROTOCOL.id, signal), channel => askForPeers(channel, ['topic'], signal)),
    () => askForResources(components, peer, signal),
    () => fetchLanguage(components, peer, signal),
    ...(isWhole(specification) ? [() => borrowSmallLoan(components, peer, signal)] : []),
    () => askModel(components, peer, signal),
  ]
  for (const question of questions) {
    await question().catch(error => {
      if (!(error instanceof MurmurError) && !signal.aborted) throw error
    })
  }
}

/** Lets the peer's model continue some tokens, and review them. */
async function askModel(components: JoinerComponents, peer: PeerId, signal: AbortSignal): Promise<void> {
  const found = await askForOffer(components, peer, signal)
  const asker = { ...components, telemetry: silentTelemetry }
  const models = new RemoteModels(
    { ...components, nearby: { all: () => [{ peer, ...found, asker }] } },
    { tokens: TOKENS, parameters: 0 },
  )
  const tokens = [1, 2, 3]
  for await (const { token } of models.generate({ prompt: tokens, count: 5, seed: 0 }, signal)) {
    if (token >= VOCABULARY) throw new Error(`Believed in a token ${token}`)
  }
  await models.review(tokens, 1, signal)
}
