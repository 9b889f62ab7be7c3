import test from 'ava'
import { decodeBase64, decodeBase64Url, encodeBase64, encodeBase64Url } from '../../../../src/core/bytes/base64.ts'

test('bytes of any value and number survive both alphabets', t => {
  for (const length of [0, 1, 2, 3, 256]) {
    const bytes = Uint8Array.from({ length }, (_, i) => 255 - i)
    t.is(encodeBase64(bytes), Buffer.from(bytes).toString('base64'))
    t.is(encodeBase64Url(bytes), Buffer.from(bytes).toString('base64url'))
    t.deepEqual(decodeBase64(encodeBase64(bytes)), bytes)
    t.deepEqual(decodeBase64Url(encodeBase64Url(bytes)), bytes)
  }
})
