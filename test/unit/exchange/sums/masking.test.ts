import { deflateRawSync } from 'node:zlib'
import test from 'ava'
import { addWords } from '../../../../src/exchange/sums/words.ts'
import { fillWithNoise, STEP_MS, summingSites } from '../../../support/summing-sites.ts'
import { type Sent, tapped } from '../../../support/tapped-transport.ts'

/** All that the first site sends in three steps. */
async function trafficOf(fill: (gradient: Float32Array, site: number) => unknown, secure = true): Promise<Sent[]> {
  const sent: Sent[] = []
  const { step } = await summingSites({
    secure,
    rank: 8,
    tap: (transport, site) => (site === 0 ? tapped(transport, each => each.header && sent.push(each)) : transport),
  })
  for (let i = 0; i < 3; i++) await step(fill)
  return sent
}

const bytesOf = (sent: readonly Sent[], part: string): Buffer[] =>
  sent.flatMap(({ header, bytes }) => (header?.part === part ? [bytes] : []))

const zeros = (gradient: Float32Array) => gradient.fill(0)

test.serial('no mask is used twice, in a later sum or after a restart, and keys are agreed once', async t => {
  // Zeros show the masks themselves, and a repeated piece of them would compress.
  const lives = [await trafficOf(zeros), await trafficOf(zeros)]
  const compresses = (sent: Sent[]): boolean => {
    const bytes = Buffer.concat(bytesOf(sent, 'slice'))
    return deflateRawSync(bytes).length < bytes.length
  }
  t.true(compresses(await trafficOf(zeros, false)), 'the tap sees plain values')
  t.false(compresses(lives.flat()))
  t.is(new Set(bytesOf(lives.flat(), 'opening').map(bytes => bytes.subarray(-32).toString('hex'))).size, 2)
})

test.serial('all that a site sends unmasked stays the same when it swaps gradients with another', async t => {
  const inClear = async (order: number[]) => {
    const sent = await trafficOf((gradient, site) => {
      gradient.set(fillWithNoise(gradient, order[site]!).map(value => value * order[site]!))
    })
    return sent.map(({ header, bytes }) => {
      if (header!.part === 'slice') return bytes.length
      if (header!.part !== 'opening') return bytes.toString('hex')
      // Without the link's rates, and what follows from random keys and nonces.
      return [...new Float64Array(Uint8Array.from(bytes.subarray(16, -48)).buffer)].toSpliced(-2, 1).join()
    })
  }
  t.deepEqual((await inClear([3, 500, 1, 2])).sort(), (await inClear([500, 3, 1, 2])).sort())
})

test.serial('wherever a site dies, values that an owner may have summed enter no other sum', async t => {
  const outcomes = new Set<string>()
  for (const fatal of ['opening', 'filler', 'slice', 'sum'])
    for (const count of [1, 2]) {
      let [left, hasSent] = [Infinity, false]
      const { step, network, time, live } = await summingSites({
        sites: 5,
        rank: 'dense',
        tap: (transport, site) =>
          tapped(transport, ({ header, to }) => {
            hasSent ||= header?.part === 'slice' && to === 'site-14'
            if (site === 4 && header?.part === fatal && --left === 0) network.kill('site-14', 500 * (count - 1))
          }),
      })
      await step(gradient => gradient.fill(1))
      ;[left, hasSent] = [count, false]
      time.schedule(time.now() + STEP_MS + 5000, () => live.delete('site-14'))
      for (const { mean } of await step((gradient, site) => gradient.fill(site === 4 ? -1 : 1), 'site-14')) {
        // 0.6 is the mean of all five, and 1 that of the survivors.
        t.true((hasSent ? ['0.0', '0.6'] : ['1.0']).includes(mean[0]!.toFixed(1)), `${fatal} ${count}: ${mean[0]}`)
        outcomes.add(mean[0]!.toFixed(1))
      }
      live.delete('site-14')
      for (const { mean } of await step(gradient => gradient.fill(-0.5))) t.is(mean[0]!.toFixed(1), '-0.5')
    }
  t.true(outcomes.has('0.0') && outcomes.has('1.0'))
})

test.serial('three sites send nothing, and keep no gradient of their own', async t => {
  const { step } = await summingSites({ sites: 3 })
  for (const { mean, sent } of await step(fillWithNoise)) t.deepEqual([sent, mean.some(Boolean)], [0, false])
})

test.serial('an owner that tells one site another sum gets no second one', async t => {
  const lie = ({ header, to, bytes }: Sent) =>
    header?.part === 'sum' && to === 'site-11' && bytes.length > 20 && bytes[9]!++
  const { step } = await summingSites({ rank: 8, tap: (inner, site) => (site === 0 ? tapped(inner, lie) : inner) })
  for (const { mean } of await step(fillWithNoise)) t.false(mean.some(Boolean))
})

test('words are added with their carries, wherever the stream is cut', t => {
  const bytes = new Uint8Array(Int32Array.of(-1, 255, 2 ** 31 - 1).buffer)
  for (let cut = 0; cut <= bytes.length; cut++) {
    const words = Int32Array.of(1, 1, 1)
    addWords(words, 0, bytes.subarray(0, cut))
    addWords(words, cut, bytes.subarray(cut))
    t.deepEqual([...words], [0, 256, -(2 ** 31)])
  }
})
