/**
 * Times `--backend pytorch` against a bare PEFT loop on one CPU thread, step by step in turn, on the same batches.
 *
 *   node experiments/pytorch/backend-speed.ts <model folder> <examples>
 */

import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { examplesIn } from '../../src/compute/data/examples/example-batch.ts'
import { buildTrainer } from '../../src/compute/trainer/build-trainer.ts'
import { openPartition } from '../../src/compute/trainer/open-run.ts'
import { median } from '../../src/core/math/median.ts'
import { measuringConfig } from '../../src/peer/starting/setup/measuring-config.ts'
import { identifyFiles } from '../../src/run/opening/identify-files.ts'
import { dataConfig } from '../../src/run/opening/settle-run.ts'
import { parseSpecification } from '../../src/run/specification/parse.ts'

const [base, data] = process.argv.slice(2) as [string, string]
const steps = 8
const { signal } = new AbortController()
const files = { data: [data] }
const specification = await identifyFiles(parseSpecification(JSON.stringify({ base, steps })), '.', signal, files)
const { tokenizerContent } = (await dataConfig(specification, files)).own
const config = await measuringConfig(
  { specification, partition: 0, tokenizerContent },
  { ...files, compute: { backend: 'pytorch', threads: 1 } },
)
const trainer = await buildTrainer(config)
const { train } = await openPartition(config, 0)
const bare = spawn(process.env.MURMUR_PYTHON ?? 'python3', [join(import.meta.dirname, 'bare_peft.py'), base], {
  stdio: ['pipe', 'pipe', 'inherit'],
})
const losses = createInterface(bare.stdout)[Symbol.asyncIterator]()

const ratios: number[] = []
for (let step = 1; step <= steps; step++) {
  const start = performance.now()
  bare.stdin.write(`${JSON.stringify(examplesIn(train.next()))}\n`)
  const { value, done } = await losses.next()
  if (done) throw new Error('The PEFT loop has ended')
  const middle = performance.now()
  await trainer.run(step, ({ loss }) => console.log(`step ${step}: loss ${loss}, PEFT ${value}`), signal)
  if (step > 1) ratios.push((middle - start) / (performance.now() - middle))
}
console.log(`speed relative to PEFT: median ${median(ratios).toFixed(2)} of ${ratios.map(ratio => ratio.toFixed(2))}`)
bare.stdin.end()
train.close()
await trainer.close()
