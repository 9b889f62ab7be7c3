// node test/lives/main.ts 0-499 [--no-shrink]   plays the lives of these seeds
// node test/lives/main.ts <seed or JSON>        plays one, and prints what happened
import { findingsOf } from './checks.ts'
import { drawLife, type Life } from './life.ts'
import { Play, type Recorded } from './play.ts'
import { explain } from './shrink.ts'

function describe(event: Recorded): string | undefined {
  if (event.type === 'state' && event.fraction === undefined) return `${event.state} ${event.detail ?? ''}`
  if (event.type === 'warning') return `${event.reason}: ${event.message}`
  if (event.type === 'result') return `ends with ${event.model.slice(0, 8)}, missing ${JSON.stringify(event.missing)}`
  return undefined
}

async function replay(life: Life): Promise<void> {
  const play = await new Play(life).run()
  const steps: Record<string, number> = {}
  console.log(JSON.stringify(life))
  for (const event of play.events) {
    if (event.type === 'step') steps[event.by] = event.step
    if (describe(event)) console.log(`${event.at.toFixed(1)} ${event.by}@${steps[event.by] ?? 0} ${describe(event)}`)
  }
  console.log(findingsOf(play))
}

const [wanted = '0-99', ...flags] = process.argv.slice(2)
if (wanted.startsWith('{')) await replay(JSON.parse(wanted))
else if (/^\d+$/.test(wanted)) await replay(drawLife(Number(wanted)))
else {
  const seeds = wanted.split(',').flatMap(range => {
    const [first = 0, last = first] = range.split('-').map(Number)
    return Array.from({ length: last - first + 1 }, (_, i) => first + i)
  })
  let failed = 0
  for (const [i, seed] of seeds.entries()) {
    const text = await explain(drawLife(seed), { shrinks: !flags.includes('--no-shrink') })
    if (text) console.log(text)
    failed += Number(text !== undefined)
    if (i % 50 === 49) console.error(`${i + 1} played`)
  }
  console.log(`${failed} of ${seeds.length} lives failed`)
  process.exitCode = Math.sign(failed)
}
