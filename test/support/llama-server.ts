import { spawn } from 'node:child_process'
import { once } from 'node:events'
import type { ExecutionContext } from 'ava'
import { llamaCpp } from './references.ts'

/** Serves a GGUF file with llama.cpp on a free loopback port until the test ends. @returns its URL */
export async function llamaServer(t: ExecutionContext, path: string): Promise<string> {
  const options = '--host 127.0.0.1 --port 0 --threads 1 --ctx-size 256 --parallel 1 --no-warmup'.split(' ')
  const child = spawn(llamaCpp('llama-server'), ['--model', path, ...options], { stdio: ['ignore', 'ignore', 'pipe'] })
  const closed = once(child, 'close')
  t.teardown(async () => {
    child.kill('SIGKILL')
    await closed
  })
  return await new Promise((resolve, reject) => {
    let log = ''
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      log += text
      const url = /server is listening on (http:\S+)\s/.exec(log)?.[1]
      if (url) resolve(url)
    })
    closed.then(() => reject(new Error(`llama-server did not load ${path}:\n${log.slice(-2000)}`)), reject)
  })
}
