import test from 'ava'
import { StoredRows } from '../../../../src/compute/weights/row-order.ts'

test("a transposed file's rows are the model's columns, in pieces of any size", t => {
  const [rows, columns, cut] = [37, 21, 19]
  const model = Float32Array.from({ length: rows * columns }, (_, i) => i)
  const file = model.map((_, i) => (i % columns) * rows + Math.floor(i / columns))
  const [got, set] = [new Float32Array(model.length), new Float32Array(model.length)]
  for (const [first, end] of [
    [cut, rows],
    [0, cut],
  ] as const) {
    const piece = (values: Float32Array) => values.subarray(first * columns, end * columns)
    new StoredRows({ kind: 'transposed' }, [rows, columns], model).get(first, piece(got))
    new StoredRows({ kind: 'transposed' }, [rows, columns], set).set(first, piece(file))
  }
  t.deepEqual(got, file)
  t.deepEqual(set, model)
})
