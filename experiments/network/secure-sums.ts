// What a step of secure all-reduce costs a site, in the simulator: node experiments/network/secure-sums.ts
import { fillWithNoise, summingSites } from '../../test/support/summing-sites.ts'

const repeated = (count: number, ...shapes: number[][]): number[][] => Array(count).fill(shapes).flat()

const ENCODER = repeated(1, ...repeated(4, [384, 384]), [1536, 384], [384, 1536])
const LORA = repeated(320, [8, 4096], [4096, 8])

const CASES = [
  { name: 'encoder block', shapes: ENCODER, sites: 4, rank: 32 },
  { name: 'encoder block', shapes: ENCODER, sites: 32, rank: 32 },
  { name: 'LoRA', shapes: LORA, sites: 4, rank: 1 },
  { name: 'LoRA', shapes: LORA, sites: 4, rank: 'dense' },
  { name: '12 encoder blocks', shapes: repeated(12, ...ENCODER), sites: 4, rank: 32 },
] as const

/** The first steps also measure links and scales. */
const WARM_UP = 3

console.log(
  '| Model | Parameters | Sites | Rank | Most bytes that a site sends | CPU seconds |\n|---|---|---|---|---|---|',
)
for (const { name, ...init } of CASES.filter(({ name }) => name.startsWith(process.argv[2] ?? ''))) {
  const { step, length } = await summingSites(init)
  const noise = fillWithNoise(new Float32Array(length + init.sites), 0)
  const fill = (gradient: Float32Array, site: number): void => gradient.set(noise.subarray(site, site + length))
  for (let i = 0; i < WARM_UP; i++) await step(fill)
  const before = process.cpuUsage()
  const most = Math.max(...(await step(fill)).map(({ sent }) => sent))
  const { user, system } = process.cpuUsage(before)
  const seconds = (user + system) / 1e6 / init.sites
  console.log(`| ${name} | ${length} | ${init.sites} | ${init.rank} | ${most} | ${seconds.toFixed(2)} |`)
}
