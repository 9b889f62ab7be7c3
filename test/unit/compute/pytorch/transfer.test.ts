import { chmodSync, readFileSync } from 'node:fs'
import { PythonWorker } from '../../../../src/compute/pytorch/python-worker.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { fileWith } from '../../../support/data-files.ts'
import { optional } from '../../../support/prerequisites.ts'

const test = optional(process.platform === 'win32' ? 'the scripted Python needs a shebang' : undefined)

test("values take the pipe if the worker's path names another file here", async t => {
  const other = fileWith('other', 'untouched')
  // Answers hello, and then echoes every frame.
  const script = `#!${process.execPath}
    const path = '/proc/' + process.pid + '/fd/' + require('fs').openSync(${JSON.stringify(other)}, 'r+')
    const json = Buffer.from(JSON.stringify({ protocol: 5, memory: { path, name: 'murmur-1' } }))
    let isGreeted = false
    process.stdin.on('data', bytes => {
      if (isGreeted) return process.stdout.write(bytes)
      isGreeted = bytes.includes('}')
      if (isGreeted) process.stdout.write(Buffer.concat([Buffer.from(Uint32Array.of(json.length, 0).buffer), json]))
    })`
  process.env.MURMUR_PYTHON = fileWith('python.cjs', script)
  chmodSync(process.env.MURMUR_PYTHON, 0o755)
  await using worker = await PythonWorker.start()
  const [values, into] = [Float32Array.from({ length: 100_001 }, (_, i) => i), sharedFloats(100_000)]
  const reply = await worker.request('gradients', {}, { values, into })
  t.true(into.every((value, i) => value === i))
  t.deepEqual([...reply.values], [100_000])
  t.is(readFileSync(other, 'utf8'), 'untouched')
})
