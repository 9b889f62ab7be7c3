import test from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { Assembly } from '../../../../src/exchange/fragments/inbox.ts'
import {
  cutOf,
  decodeFragment,
  encodeFragment,
  type Fragment,
  LAST_SEQUENCE,
  MAX_FRAGMENT_BYTES,
  MOST_NEIGHBOURS,
  type PublicationHeader,
  publicationBytes,
} from '../../../../src/exchange/fragments/message.ts'
import { MAX_PUBLISH_BYTES } from '../../../../src/network/transport.ts'

const header: PublicationHeader = {
  ...{ shard: 'shard-0', start: 0, length: 300, sequence: 1, readAt: 0, degree: 1 },
  codec: 'int8',
  moments: 'both',
}

function fragmentsOf(id: number, described: PublicationHeader, most: number): Fragment[] {
  const content = Uint8Array.from({ length: publicationBytes(described) }, (_, i) => i + id)
  const { count, size } = cutOf(content.length, most)
  return Array.from({ length: count }, (_, index) => ({
    ...{ id, index, bytes: content.length, content: content.subarray(index * size, (index + 1) * size) },
    ...(index === 0 && { header: described }),
  }))
}

test('the largest fragment with the longest head may be published', t => {
  const size = { second: 1.234e-100, first: 0.000001234, step: 0.000001234 }
  const bounds = Object.fromEntries(Array.from({ length: MOST_NEIGHBOURS }, (_, i) => [`${1e7 + i}`, size]))
  const longest = {
    shard: 'x'.repeat(128),
    start: 2 ** 40,
    sequence: LAST_SEQUENCE,
    readAt: 1e12 / 3,
    weight: 1e-20 / 3,
  }
  const described = { ...header, ...longest, bounds, codec: 'float32', length: MAX_FRAGMENT_BYTES } as const
  const [first] = fragmentsOf(2 ** 40, described, MAX_FRAGMENT_BYTES)
  const data = encodeFragment({ ...first!, wantsReceipt: true })
  t.is(first!.content.length, MAX_FRAGMENT_BYTES)
  t.true(data.length <= MAX_PUBLISH_BYTES)
  t.deepEqual(decodeFragment(data, MAX_FRAGMENT_BYTES)?.header, described)
})

test('a fragment that contradicts itself is none', t => {
  const [first, second] = fragmentsOf(0, header, 400) as [Fragment, Fragment]
  t.truthy(decodeFragment(encodeFragment(second), 400))
  const wrong: Fragment[] = [
    { ...first, header: undefined },
    { ...first, header: { ...header, moments: 'none' } },
    { ...second, header },
    { ...second, index: 3 },
    { ...second, content: second.content.subarray(1) },
    { ...second, id: -1 },
  ]
  for (const fragment of wrong) t.is(decodeFragment(encodeFragment(fragment), 400), undefined)
})

test('no bytes at all make it throw', t => {
  const stream = random('garbage')
  const valid = encodeFragment(fragmentsOf(0, header, 400)[0]!)
  for (let i = 0; i < 500; i++) {
    const data = i % 2 === 0 ? valid.slice() : new Uint8Array(stream.integer(300))
    for (let k = 0; k < 5; k++) data[stream.integer(Math.max(1, data.length))] = stream.integer(256)
    t.notThrows(() => decodeFragment(data, 400))
  }
})

test('fragments are put together in any order, and an incomplete publication is given up', t => {
  const lost: number[] = []
  const assembly = new Assembly(100, id => lost.push(id))
  const add = (fragments: Fragment[]) => fragments.flatMap(fragment => assembly.add(fragment) ?? [])
  const [one, two, three, four] = [1, 2, 3, 4].map(id => fragmentsOf(id, header, 100))
  const complete = add(random(1).shuffle([...one!, ...two!.slice(0, -1), two![0]!]))
  t.deepEqual(complete, [{ id: 1, header, content: new Uint8Array(Buffer.concat(one!.map(({ content }) => content))) }])
  add([three![0]!, four![0]!])
  t.deepEqual(lost, [2])
})
