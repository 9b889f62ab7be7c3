import { existsSync } from 'node:fs'
import { readdir, readFile } from 'node:fs/promises'
import { extname } from 'node:path'
import { PackedFile } from './packed-file.ts'

const TYPES: Readonly<Record<string, string>> = {
  '.js': 'text/javascript; charset=utf-8',
  '.mjs': 'text/javascript; charset=utf-8',
  '.wasm': 'application/wasm',
}

/** The folder of the packed files, which only the published package has. */
const BUILT = new URL('../packed/', import.meta.url)

/** What browsers run besides the page, by its path below it. From a clone it is packed now, which takes some seconds: `onPacking` is called before. */
export async function packedFiles(onPacking = () => {}): Promise<ReadonlyMap<string, PackedFile>> {
  if (existsSync(BUILT)) return await builtFiles()
  onPacking()
  const { bundle, endBundler, runtimeFiles } = await import('../bundle.ts')
  const own = Array.from(await bundle().finally(endBundler), ([path, bytes]) =>
    file(path, 'identity', async () => bytes),
  )
  const runtime = Array.from(runtimeFiles(), ([path, url]) => file(path, 'identity', () => readFile(url)))
  return new Map([...own, ...runtime])
}

async function builtFiles(): Promise<ReadonlyMap<string, PackedFile>> {
  const names = await readdir(BUILT)
  return new Map(names.map(name => file(`/${name.replace(/\.br$/, '')}`, 'br', () => readFile(new URL(name, BUILT)))))
}

function file(path: string, encoding: 'identity' | 'br', read: () => Promise<Uint8Array>): [string, PackedFile] {
  return [path, new PackedFile({ type: TYPES[extname(path)]!, encoding, read })]
}
