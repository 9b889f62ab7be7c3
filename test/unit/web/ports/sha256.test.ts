import test from 'ava'
import * as node from '../../../../src/core/bytes/sha256.ts'
import * as browser from '../../../../src/web/ports/sha256.ts'

test('a page hashes as Node does', t => {
  const parts = ['Grüße', new Uint8Array(1000).map((_, at) => at), '']
  t.is(browser.sha256Of(...parts), node.sha256Of(...parts))
  const [first, second] = [node.startSha256(), browser.startSha256()]
  for (const part of parts) for (const hash of [first, second]) hash.update(part)
  t.is(second.hex(), first.hex())
  t.is(node.sha256Of('abc'), 'ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad')
})
