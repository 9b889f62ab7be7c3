import { random } from '../../../core/math/random.ts'
import { systemClock } from '../../../core/time/clock.ts'
import { statusTopic } from '../../../network/membership/membership.ts'
import type { Transport } from '../../../network/transport.ts'
import { canonicalSpecification, runId } from '../../../run/specification/run-id.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'
import { serveRun } from '../../connection/run-protocol.ts'
import type { PeerResources } from '../../training/resources/resources-protocol.ts'
import { ResourceServer } from '../../training/resources/serve-resources.ts'
import { serveFile } from '../../transfer/file-protocol.ts'

interface JoinersInit {
  transport: Transport
  specification: RunSpecification
  /** The content of the run's tokenizer file, where it has one. */
  tokenizer: Uint8Array | undefined
  /** Returns this peer's resources, such as memory and speed, apart from its link. */
  own(): Omit<PeerResources, 'link'>
}

/** Answers what others ask before they join: the run's specification, its tokenizer, and its peers' resources. */
export async function serveJoiners({ transport, specification, tokenizer, own }: JoinersInit): Promise<void> {
  if (tokenizer) await serveFile({ transport, clock: systemClock }, 'tokenizer', tokenizer)
  await serveRun(transport, canonicalSpecification(specification))
  // Peers are introduced to the subscribers of the run's topic. Subscribing early spares them the wait until a large
  // model is open.
  await transport.subscribe(statusTopic(runId(specification)), () => 'ignore')
  await new ResourceServer({ transport, clock: systemClock, random: random(transport.id), own }).start()
}
