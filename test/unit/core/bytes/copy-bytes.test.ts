import test from 'ava'
import * as node from '../../../../src/core/bytes/copy-bytes.ts'
import * as browser from '../../../../src/web/ports/copy-bytes.ts'

const shared = (...bytes: number[]) => {
  const view = new Uint8Array(new SharedArrayBuffer(bytes.length + 3), 3)
  view.set(bytes)
  return view
}

for (const [name, { copyBytes, unsharedCopy }] of Object.entries({ node, browser })) {
  test(`${name}: bytes are copied to their place and nowhere else`, t => {
    const memory = shared(9, 9, 9, 9, 9, 9)
    const target = memory.subarray(0, 5)
    copyBytes(target, 1, Uint8Array.of(0, 1, 2, 3).subarray(1, 3))
    copyBytes(target, 5, new Uint8Array())
    t.throws(() => copyBytes(target, 4, Uint8Array.of(7, 7)), { instanceOf: RangeError })
    t.deepEqual([...memory], [9, 1, 2, 9, 9, 9])
  })

  test(`${name}: a copy has a buffer of its own that holds nothing else`, t => {
    for (const bytes of [[], [1, 2, 3]]) {
      const { buffer } = unsharedCopy(shared(...bytes))
      t.true(buffer instanceof ArrayBuffer)
      t.deepEqual([...new Uint8Array(buffer)], bytes)
    }
  })
}
