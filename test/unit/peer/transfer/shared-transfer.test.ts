import test from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { Reputation } from '../../../../src/core/mesh/reputation.ts'
import { layoutEvenly } from '../../../../src/core/model/layout.ts'
import { VirtualTime } from '../../../../src/core/time/virtual-time.ts'
import { countServed } from '../../../../src/network/protocol-bytes.ts'
import { createLinks } from '../../../../src/network/simulation/links.ts'
import { simulatedNetwork } from '../../../../src/network/simulation/simulated-network.ts'
import { fetchState } from '../../../../src/peer/transfer/fetch-state.ts'
import { serveState } from '../../../../src/peer/transfer/serve-state.ts'
import { STATE_PROTOCOL } from '../../../../src/peer/transfer/state-protocol.ts'

const layout = layoutEvenly([{ name: 'w', part: 'model', shape: [2_000_000] }], 12)
const model = new Float32Array(layout.length).map((_, i) => i)

/** The first donor is the source, and the others are mirrors. @returns the share of the model's bytes that each sent */
async function fetchFrom(donors: Float32Array[], { held, copyMs = 0 }: { held?: Float32Array; copyMs?: number } = {}) {
  const [clock, ids] = [new VirtualTime(), donors.map((_, i) => `d${i}`)]
  const links = createLinks({ kind: 'uniform', latency: 5, up: 10, down: 100 }, [...ids, 'j'], random('links'))
  const network = simulatedNetwork({ time: clock, random: random('network'), links })
  const [shared, into] = [{ clock, layout, run: 'run' }, held ?? new Float32Array(layout.length)]
  const served = ids.map(id => countServed(network.transport(id), STATE_PROTOCOL))
  const main = async () => {
    const joiner = network.transport('j')
    await joiner.start()
    for (const [i, { transport }] of served.entries()) {
      await transport.start()
      await joiner.learn(transport.id, [`/simulated/${transport.id}`])
      const snapshot = async (offset: number, values: Float32Array) => {
        await clock.sleep(copyMs)
        values.set(donors[i]!.subarray(offset, offset + values.length))
        return { step: 0 }
      }
      const serving = { transport, parameters: { snapshot }, reputation: new Reputation(clock) }
      await serveState({ ...shared, ...serving, progress: () => ({ tokens: 0 }), ready: () => true })
    }
    const sources = { candidates: () => ['d0'], mirrors: ids.slice(1), holdsValues: held !== undefined }
    return await fetchState({ ...shared, ...sources, transport: joiner }, into, new AbortController().signal)
  }
  const { failures } = await clock.run(main())
  return {
    failures,
    isExact: into.every((value, i) => value === i),
    shares: served.map(({ bytes }) => bytes() / model.byteLength),
  }
}

test('a joiner with the same pretrained weights and another head fetches under 1% of the model', async t => {
  const { isExact, shares } = await fetchFrom([model], {
    held: model.slice().fill(-1, -3000).fill(-1, 500_000, 500_010),
  })
  t.true(isExact)
  t.true(shares[0]! < 0.01, `${shares}`)
})

test('three members with the same model send about a third each', async t => {
  const { isExact, shares } = await fetchFrom([model, model, model])
  t.true(isExact)
  t.true(
    shares.every(share => share > 0.25 && share < 0.55),
    `${shares}`,
  )
})

test('nothing of a mirror with other values stays', async t => {
  const { isExact, shares } = await fetchFrom([model, model.map(value => -value)])
  t.true(isExact)
  t.true(shares[1]! < 0.1, `${shares}`)
})

test('a donor may take longer than 30 s for its copy', async t => {
  t.deepEqual((await fetchFrom([model], { copyMs: 33_000 })).failures, [])
})
