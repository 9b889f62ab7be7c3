// Checks the FedAvg arm of `murmur experiment fedavg` against a plain PyTorch loop on the same partitions and initial weights.
// Usage: node experiments/training/fedavg-reference.ts <the experiment's cells.json> [python]
import { execFileSync } from 'node:child_process'
import { mkdtempDisposable, readFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Batch } from '../../src/compute/engine/engine.ts'
import type { CellRecord } from '../../src/experiment/cell-record.ts'
import { writeDrawnDigits } from '../../src/experiment/simulation/drawn-digits.ts'
import { openPool } from '../../src/experiment/simulation/open-pool.ts'
import { loadExperiment } from '../../src/experiment/specification/load-experiment.ts'

const TOLERANCE = 0.02

const [path = 'runs/experiments/fedavg/cells.json', python = 'python3'] = process.argv.slice(2)
const { candidates } = (await loadExperiment('fedavg')).treatments.find(({ arm }) => arm === 'FedAvg')!
const cells: CellRecord[] = JSON.parse(await readFile(path, 'utf8'))
await using folder = await mkdtempDisposable(join(tmpdir(), 'murmur-digits-'))
const data = await writeDrawnDigits(folder.path)
const plain = ({ inputs, targets }: Batch) => ({ inputs: [...inputs!], targets: [...targets!] })

for (const { seed, samples, tuning } of cells.filter(({ arm }) => arm === 'FedAvg')) {
  const { run, peers } = candidates[tuning?.chosen ?? 0]!
  const pool = await openPool({ ...run, seed }, { peers, data })
  const sites = []
  for (let site = 0; site < peers; site++) {
    const { count, batch } = (await pool.data(site)).examples!
    sites.push(plain(batch([...Array(count).keys()])))
  }
  const { initial } = await pool.open(0, 'reference')
  const weights = Object.fromEntries(
    pool.layout.tensors.map(({ name, offset, length }) => [name, [...initial.subarray(offset, offset + length)]]),
  )
  const input = JSON.stringify({ run, weights, sites, validation: (await pool.data(0)).validation.map(plain) })
  await pool.close()
  const pytorch = Number(execFileSync(python, [join(import.meta.dirname, 'fedavg-reference.py')], { input }))
  const murmur = samples.at(-1)!.metrics!.accuracy!
  console.log(`seed ${seed}: murmur ${murmur.toFixed(4)}, PyTorch ${pytorch.toFixed(4)}`)
  if (!(Math.abs(murmur - pytorch) <= TOLERANCE)) process.exitCode = 1
}
