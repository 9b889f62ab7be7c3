// What does membership cost each peer as the swarm grows? Prints the median and the maximum over the peers.
//   node experiments/network/scale.ts <real|virtual> <peers> [swarm|neighbours] [heartbeat seconds] [seconds measured]
import * as z from 'zod'
import { median } from '../../src/core/math/median.ts'

const positive = z.coerce.number().positive()
const [mode, peers, scope = 'swarm', interval = 1, seconds = 20] = z
  .tuple([
    z.enum(['real', 'virtual']),
    positive.int(),
    z.enum(['swarm', 'neighbours']).optional(),
    positive.optional(),
    positive.optional(),
  ])
  .parse(process.argv.slice(2))

const { measure } = mode === 'real' ? await import('./scale/real.ts') : await import('./scale/virtual.ts')
const costs = await measure({ peers, scope, interval, seconds })
console.log(
  `${peers} ${mode} peers, scope ${scope}, a heartbeat every ${interval} s, over ${seconds} s: median (maximum)`,
)
for (const name of Object.keys(costs[0]!)) {
  const values = costs.map(cost => cost[name]!)
  const [usual, most] = [median(values), Math.max(...values)].map(value => Number(value.toPrecision(3)))
  console.log(`  ${name}: ${usual} (${most})`)
}
