import { silentTelemetry } from '../../core/events/telemetry.ts'
import { random } from '../../core/math/random.ts'
import { Reputation } from '../../core/mesh/reputation.ts'
import { systemClock } from '../../core/time/clock.ts'
import { createArena } from '../../core/vectors/arena.ts'
import type { ParameterHost } from '../../core/vectors/parameters.ts'
import { addScaled, copyVector } from '../../core/vectors/vector.ts'
import { localSgd } from '../../exchange/algorithms/local-sgd.ts'
import { pairwiseGossip } from '../../exchange/algorithms/pairwise-gossip.ts'
import type { Averager } from '../../exchange/averager.ts'
import type { CodecId } from '../../exchange/compression/codecs.ts'
import { libp2pTransport } from '../../network/libp2p/transport.ts'
import type { PeerId, Transport } from '../../network/transport.ts'

export interface StillPeer {
  transport: Transport
  /** The averager that exchanges with one partner at a time. */
  pairs: Averager
  /** The averager that averages with all partners at once. */
  group: Averager
  /** Changes the parameters in a way that differs from peer to peer, in place of training. */
  drift(): void
}

export const STILL_SHARD = 'shard-0'

/** The deadline of an exchange, in seconds. */
const TIMEOUT = 120

/**
 * A reputation that waits the whole deadline for an answer. All peers are alive, however late a busy machine lets them
 * answer.
 */
class PatientReputation extends Reputation {
  override patience(): number {
    return 1000 * TIMEOUT
  }
}

/**
 * Starts a peer that averages one shard of random parameters and never trains, so that a benchmark times only the
 * exchange.
 */
export async function stillPeer(
  parameters: number,
  codec: CodecId,
  partners: () => readonly PeerId[],
  ip = '127.0.0.1',
): Promise<StillPeer> {
  const transport = await libp2pTransport({ listen: [`/ip4/${ip}/tcp/0`] })
  await transport.start()
  const { host, drift, fill } = stillParameters(parameters, transport.id)
  const components = {
    transport,
    parameters: host,
    shards: [{ name: STILL_SHARD, offset: 0, length: parameters }],
    run: `bench-${codec}`,
    partners,
    training: partners,
    shardsOf: () => [STILL_SHARD],
    regionOf: () => undefined,
    progress: () => 0,
    recheck: () => {},
    reputation: new PatientReputation(systemClock),
    clock: systemClock,
    random: random(transport.id),
    telemetry: silentTelemetry,
  }
  const options = { codec, every: 1, timeout: TIMEOUT }
  const pairs = pairwiseGossip(options)(components)
  const group = localSgd(options)(components)
  await pairs.start()
  fill('trained') // values that have hardly moved since the start would travel in a finer codec than int8
  await group.start()
  return { transport, pairs, group, drift }
}

/** The number of values after which the pattern of a drift repeats. */
const DRIFT_PERIOD = 65_536

/** Creates parameters that stand in for a trainer's. All peers begin with the same values, as in a run. */
function stillParameters(
  length: number,
  seed: string,
): { host: ParameterHost; drift(): void; fill(seed: string): void } {
  const arena = createArena()
  const values = arena.floats(length)
  const change = arena.floats(DRIFT_PERIOD)
  fillUniformly(values, 0.01, 'initial')
  fillUniformly(change, 0.0001, seed)
  const now = { step: 0 }
  return {
    host: {
      allocate: count => arena.floats(count),
      // A real trainer also allows reading in place, while it computes a gradient.
      peek(offset, count, read) {
        read(values.subarray(offset, offset + count))
        return now
      },
      async snapshot(offset, into) {
        copyVector(into, values.subarray(offset, offset + into.length))
        return now
      },
      async apply(offset, delta, scale) {
        await systemClock.turn() // like a trainer, this does not hold up the answer to a commit
        addScaled(values.subarray(offset, offset + delta.length), delta, scale)
        return now
      },
    },
    fill: common => fillUniformly(values, 0.01, common),
    drift() {
      for (let at = 0; at < length; at += DRIFT_PERIOD) addScaled(values.subarray(at, at + DRIFT_PERIOD), change, 1)
    },
  }
}

function fillUniformly(values: Float32Array, largest: number, seed: string): void {
  const stream = random(seed)
  for (let i = 0; i < values.length; i++) values[i] = largest * (2 * stream.next() - 1)
}
