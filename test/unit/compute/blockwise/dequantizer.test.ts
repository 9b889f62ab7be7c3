import test from 'ava'
import { blockFormats } from '../../../../src/compute/weights/block-formats.ts'
import { Dequantizer } from '../../../../src/compute/weights/dequantizer.ts'
import { StoredRows } from '../../../../src/compute/weights/row-order.ts'
import { random } from '../../../../src/core/math/random.ts'

for (const { name, values, bytes, decode } of Object.values(blockFormats)) {
  test(`${name}: random blocks give the bits of the plain decoder, in every order of rows`, t => {
    const shape = [72, values === 1 ? 255 : 256] as const
    const decoded = new Float32Array(shape[0] * shape[1])
    const stored = new Uint8Array((decoded.length / values) * bytes)
    const stream = random(name)
    for (let block = 0; block < decoded.length / values; ) {
      for (let i = 0; i < bytes; i++) stored[block * bytes + i] = stream.integer(256)
      const own = decoded.subarray(block * values, (block + 1) * values)
      decode!(new DataView(stored.buffer, block * bytes), own)
      if (own.every(Number.isFinite)) block++
    }
    const dequantizer = new Dequantizer(256)
    for (const order of [{ kind: 'same' }, { kind: 'transposed' }, { kind: 'pairs', size: 8 }] as const) {
      const tensor = { path: 'base.gguf', offset: 0, format: name, shape, order }
      const [found, expected] = [new Float32Array(decoded.length), new Float32Array(decoded.length)]
      new StoredRows(order, shape, expected).set(0, decoded)
      dequantizer.expand(tensor, stored, found)
      t.is(
        found.findIndex((value, i) => !Object.is(value, expected[i])),
        -1,
      )
      t.throws(() => dequantizer.expand(tensor, stored.slice().fill(0xff), found), { code: 'CHECKPOINT_INVALID' })
    }
  })
}
