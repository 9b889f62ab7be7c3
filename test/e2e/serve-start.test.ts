import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import test from 'ava'
import { fileWith, folderWith } from '../support/data-files.ts'
import { ggufFile } from '../support/gguf-file.ts'
import { tinyLlama } from '../support/tiny-gguf.ts'

const bin = fileURLToPath(new URL('../../bin/murmur.js', import.meta.url))

test('serving a pretrained model loads neither the network nor what only training needs', async t => {
  const folder = folderWith({})
  const recordImports = `
    import { appendFileSync } from 'node:fs'
    import { registerHooks } from 'node:module'
    import { isMainThread } from 'node:worker_threads'
    registerHooks({ resolve(name, context, next) {
      appendFileSync(${JSON.stringify(folder)} + (isMainThread ? '/main' : '/decoder'), name + '\\n')
      return next(name, context)
    } })`
  const preload = ['--import', `data:text/javascript,${encodeURIComponent(recordImports)}`]
  const model = fileWith('tiny.gguf', ggufFile(tinyLlama()))
  const server = spawn(process.execPath, [...preload, bin, 'serve', model, '--port', '0', '--backend', 'cpu'], {
    stdio: ['ignore', 'pipe', 'ignore'],
    env: { ...process.env, XDG_CACHE_HOME: folder },
  })
  t.teardown(() => server.kill('SIGKILL'))
  server.stdout.once('data', () => server.kill('SIGKILL')) // the first output is the server's address
  await once(server, 'close')

  const imported = (thread: string, names: RegExp) => new Set(readFileSync(join(folder, thread), 'utf8').match(names))
  t.deepEqual(imported('main', /^hono$|^yaml$|^@libp2p|algorithms\/registry|onnx-engine/gm), new Set(['hono']))
  t.deepEqual(imported('decoder', /^(onnxruntime-node|@tensorflow|zod)/gm), new Set(['onnxruntime-node']))
})
