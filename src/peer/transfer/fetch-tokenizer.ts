import { requireTokenizerHash } from '../../compute/data/tokenizers/open-tokenizer.ts'
import { MurmurError } from '../../core/errors.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { PeerId, Transport } from '../../network/transport.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { fetchFile } from './file-protocol.ts'

/**
 * Fetches and verifies the file of a running swarm's tokenizer, since the path in the specification is another
 * machine's.
 * @param peers peers of the run, of which the first is asked
 * @returns undefined if the tokenizer has no file
 * @throws MurmurError `PEER_UNREACHABLE` without a peer; `TOKENIZER_INVALID`; see `fetchFile`
 */
export async function fetchTokenizer(
  components: { transport: Transport; clock: Clock },
  { data }: RunSpecification,
  [peer]: readonly PeerId[],
  signal: AbortSignal,
): Promise<Uint8Array | undefined> {
  if (data.kind !== 'text' || data.tokenizer.kind !== 'file') return undefined
  if (peer) {
    return requireTokenizerHash(
      data.tokenizer,
      await fetchFile(components, peer, 'tokenizer', signal),
      'a peer sent it',
    )
  }
  throw new MurmurError({ code: 'PEER_UNREACHABLE', message: "Found no peer that could send the run's tokenizer" })
}
