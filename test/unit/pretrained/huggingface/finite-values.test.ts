import test from 'ava'
import { requireFiniteBytes } from '../../../../src/pretrained/huggingface/finite-values.ts'
import type { FiledTensor } from '../../../../src/pretrained/huggingface/weight-files.ts'

test('an infinite value is found at any place', t => {
  const tensor = { file: 'model.safetensors', name: 'weight', dtype: 'BF16' } as FiledTensor
  const largest = new Uint16Array(23).fill(0x7f7f)
  const check = (values: Uint16Array) => () => requireFiniteBytes(tensor, new Uint8Array(values.buffer))
  t.notThrows(check(largest))
  for (const place of largest.keys()) t.throws(check(largest.with(place, 0x7f80)), { code: 'CHECKPOINT_INVALID' })
})
