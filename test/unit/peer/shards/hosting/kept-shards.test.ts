import test, { type ExecutionContext } from 'ava'
import { silentTelemetry, type TelemetryEvent } from '../../../../../src/core/events/telemetry.ts'
import { random } from '../../../../../src/core/math/random.ts'
import { Reputation } from '../../../../../src/core/mesh/reputation.ts'
import { layoutParameters } from '../../../../../src/core/model/layout.ts'
import { layoutShards } from '../../../../../src/core/model/shard-layout.ts'
import type { Member } from '../../../../../src/network/membership/membership-view.ts'
import { memoryNetwork } from '../../../../../src/network/memory.ts'
import { KeptShards } from '../../../../../src/peer/shards/hosting/kept-shards.ts'
import { ShardVersions } from '../../../../../src/peer/shards/hosting/shard-versions.ts'
import { handOver } from '../../../../../src/peer/transfer/hand-over.ts'
import { serveState } from '../../../../../src/peer/transfer/serve-state.ts'
import { LocalHost } from '../../../../support/local-host.ts'
import { virtualClock } from '../../../../support/virtual-clock.ts'

const layout = layoutParameters(
  Array.from({ length: 4 }, (_, i) => ({ name: `t${i}`, shape: [1000], part: `blocks-${i}` })),
  4,
)

/** A peer that leaves hands four shards over at once, to heirs with room for two each. @returns how many were lost */
async function lostWith(t: ExecutionContext, heirs: readonly string[]): Promise<number> {
  const network = memoryNetwork()
  const start = async (id: string) => {
    const transport = network.transport(id)
    await transport.start()
    t.teardown(() => transport.stop())
    return transport
  }
  const leaver = await start('leaver')
  const clock = virtualClock()
  const shared = { clock, run: 'run' }
  const parameters = new LocalHost(new Float32Array(layout.length), random('leaver'))
  const progress = () => ({ tokens: 0, counts: {} })
  const reputation = new Reputation(clock)
  await serveState({ ...shared, transport: leaver, parameters, layout, progress, reputation, ready: () => true })
  const layouts = layout.shards.map(({ name }) => layoutShards(layout, [name]).layout)
  for (const heir of heirs) {
    const membership = { hosts: () => [], get: () => undefined, watch: () => () => {} }
    const components = { ...shared, transport: await start(heir), membership, telemetry: silentTelemetry }
    const parts = new ShardVersions({ ...components, step: () => 0, nameOf: String }, { layouts, held: [] })
    await new KeptShards({ ...components, parts, layout: layouts[0]! }).start()
    await leaver.dial(`/memory/${heir}`, new AbortController().signal)
  }
  const lost: TelemetryEvent[] = []
  const telemetry = { record: (event: TelemetryEvent) => void (event.type === 'warning' && lost.push(event)) }
  const peers = heirs.map(peer => ({ peer, state: 'training', shards: ['own'] }) as unknown as Member)
  const membership = { peers: () => peers, hosts: () => [] }
  const components = { ...shared, transport: leaver, telemetry, membership }
  await Promise.all(layout.shards.map(shard => handOver(components, [[shard]], [])))
  return lost.length
}

test('a peer keeps no more than its share of memory, however many shards come at once', async t => {
  t.is(await lostWith(t, ['a']), 2)
})

test('what one peer has no room for goes to the next', async t => {
  t.is(await lostWith(t, ['a', 'b']), 0)
})
