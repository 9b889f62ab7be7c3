import { systemClock } from '../../../core/clock.ts'
import { random } from '../../../core/random.ts'
import { statusTopic } from '../../../network/membership/membership.ts'
import type { Transport } from '../../../network/transport.ts'
import { canonicalSpecification, runId } from '../../../run/specification/run-id.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'
import type { PeerResources } from '../../training/resources/resources-protocol.ts'
import { ResourceServer } from '../../training/resources/serve-resources.ts'
import { serveFile } from './file-protocol.ts'
import { serveRun } from './run-protocol.ts'

interface JoinersInit {
  transport: Transport
  specification: RunSpecification
  /** Content of the run's tokenizer file, where it has one. */
  tokenizer: Uint8Array | undefined
  /** What this peer has apart from its link. */
  own(): Omit<PeerResources, 'link'>
}

/** Answers what others ask before they join: the run's specification, its tokenizer, and what its peers have. */
export async function serveJoiners({ transport, specification, tokenizer, own }: JoinersInit): Promise<void> {
  if (tokenizer) await serveFile({ transport, clock: systemClock }, 'tokenizer', tokenizer)
  await serveRun(transport, canonicalSpecification(specification))
  // Others are introduced to subscribers of the run's topic, and do not wait until a large model is open.
  await transport.subscribe(statusTopic(runId(specification)), () => 'ignore')
  await new ResourceServer({ transport, clock: systemClock, random: random(transport.id), own }).start()
}
