import { readFile } from 'node:fs/promises'
import { promisify } from 'node:util'
import { brotliCompress, constants } from 'node:zlib'
import test from 'ava'
import { bundle } from '../../../src/web/bundle.ts'

const compress = promisify(brotliCompress)

/** What is loaded together, and how many bytes it may take. */
const LIMITS = {
  "a page's peer and trainer": { entries: ['/peer.js', '/trainer.js'], most: 575_000 },
  'the model of a chat': { entries: ['/chat-answer.js'], most: 170_000 },
}

/** What files load before they run, themselves included. */
function loadedBy(entries: readonly string[], files: ReadonlyMap<string, Uint8Array>): Set<string> {
  const loaded = new Set(entries)
  for (const path of loaded) {
    const text = new TextDecoder().decode(files.get(path))
    for (const [, name] of text.matchAll(/(?:from|import)"\.(\/[^"]+)"/g)) loaded.add(name!)
  }
  return loaded
}

const bundled = bundle()

for (const [name, { entries, most }] of Object.entries(LIMITS)) {
  test(`${name}: what is loaded besides ONNX Runtime takes at most ${most / 1000} kB`, async t => {
    const files = await bundled
    const loaded = loadedBy(entries, files)
    const params = { [constants.BROTLI_PARAM_QUALITY]: 9 }
    const sizes = await Promise.all(
      [...loaded].map(async path => (await compress(files.get(path)!, { params })).length),
    )
    const size = sizes.reduce((sum, bytes) => sum + bytes, 0)
    t.log(`${size} bytes in ${loaded.size} files`)
    t.true(size > most / 5)
    t.true(size <= most, `${size} bytes`)
  })
}

test('the types of each module that browsers get instead of another one are compared', async t => {
  const read = (path: string) => readFile(new URL(`../../../${path}`, import.meta.url), 'utf8')
  const pairs = Object.entries(JSON.parse(await read('package.json')).browser as Record<string, string>)
  const compared = await read('src/web/ports/stand-ins.ts')
  for (const [module, port] of pairs) {
    const [own, replaced] = [port.replace('./src/web/ports/', './'), module.replace('./src/', '../../')]
    t.true(compared.replace(/\s/g, '').includes(`StandIn<typeofimport('${replaced}'),typeofimport('${own}')>`), module)
  }
  t.is(compared.match(/ {2}StandIn</g)?.length, pairs.length)
})
