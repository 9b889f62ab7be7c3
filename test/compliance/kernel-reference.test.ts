import { readFileSync } from 'node:fs'
import * as kernelNames from '@tensorflow/tfjs-core/dist/kernel_names.js'
import test from 'ava'
import { kernelTable, untracedKernels } from '../../src/compute/engine/kernels/table.ts'
import { kernelReference } from './kernels/reference.ts'

test('every kernel of tfjs has a rule or a reason for its absence, and there are no others', t => {
  const known = [...Object.keys(kernelTable), ...Object.keys(untracedKernels)]
  t.deepEqual(known.toSorted(), [...new Set(Object.values(kernelNames) as string[])].toSorted())
})

test('docs/internals/kernels.md is up to date', async t => {
  const page = readFileSync(new URL('../../docs/internals/kernels.md', import.meta.url), 'utf8')
  const command = `node -e 'import("./test/compliance/kernels/reference.ts").then(async r => require("fs").writeFileSync("docs/internals/kernels.md", await r.kernelReference()))'`
  t.is(page, await kernelReference(), `Write it again: ${command}`)
})
