/**
 * The processor time that `--backend pytorch` needs to pass an adapter to its worker and a gradient back, without a model.
 *
 *   node experiments/pytorch/backend-transfer.ts [millions of values]
 */

import { mkdtempDisposable, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PythonWorker } from '../../src/compute/pytorch/python-worker.ts'
import { median } from '../../src/core/math/median.ts'
import { sharedFloats } from '../../src/core/vectors/parameters.ts'

const length = 1e6 * Number(process.argv[2] ?? 21)
const python = process.env.MURMUR_PYTHON ?? 'python3'

/** The gradient is the adapter itself, so the copies to and from a device are left out. */
const program = (way: string): string => `#!/usr/bin/env ${python}
import torch
from murmur_mesh._worker import __main__ as worker
class Model:
    def set_adapter(self, values): self.values = torch.frombuffer(values, dtype=torch.float32)
    def gradients(self): return {"values": self.values}
if "${way}" == "pipe": worker.SharedMemory.__init__ = lambda self: setattr(self, "address", None)
worker.Worker.model = Model()
worker.main()
`

await using folder = await mkdtempDisposable(join(tmpdir(), 'murmur-transfer-'))
for (const way of ['default', 'pipe']) {
  process.env.MURMUR_PYTHON = join(folder.path, way)
  await writeFile(process.env.MURMUR_PYTHON, program(way), { mode: 0o755 })
  await using worker = await PythonWorker.start()
  const [values, into] = [sharedFloats(length).fill(1), sharedFloats(length)]
  const seconds: number[] = []
  for (let step = 0; step < 11; step++) {
    const before = process.cpuUsage()
    const { cpuMs } = await worker.request<{ cpuMs: number }>('gradients', {}, { values, into })
    const { user, system } = process.cpuUsage(before)
    seconds.push((user + system) / 1e6 + cpuMs / 1000)
  }
  if (into.includes(0)) throw new Error('Values were lost')
  console.log(`${way}: ${median(seconds).toFixed(3)} CPU seconds a step, in both processes`)
}
