// node test/lives/main.ts 0-499 [--no-shrink]   plays the lives of these seeds
// node test/lives/main.ts <seed or JSON>        plays one, and prints what happened
// With --large, every seed draws 18 to 40 sites.
import { findingsOf } from './checks.ts'
import { drawLargeLife, drawLife, type Life } from './life.ts'
import { Play } from './play.ts'
import { printEvents } from './print-events.ts'
import { withSettings } from './settings.ts'
import { explain } from './shrink.ts'

async function replay(life: Life): Promise<void> {
  const play = await new Play(life).run()
  console.log(JSON.stringify(life))
  printEvents(play)
  console.log(findingsOf(play))
}

const [wanted = '0-99', ...flags] = process.argv.slice(2)
const draw = (seed: number): Life => withSettings(flags.includes('--large') ? drawLargeLife(seed) : drawLife(seed))
if (wanted.startsWith('{')) await replay(JSON.parse(wanted))
else if (/^\d+$/.test(wanted)) await replay(draw(Number(wanted)))
else {
  const seeds = wanted.split(',').flatMap(range => {
    const [first = 0, last = first] = range.split('-').map(Number)
    return Array.from({ length: last - first + 1 }, (_, i) => first + i)
  })
  let failed = 0
  for (const [i, seed] of seeds.entries()) {
    const text = await explain(draw(seed), { shrinks: !flags.includes('--no-shrink') })
    if (text) console.log(text)
    failed += Number(text !== undefined)
    if (i % 50 === 49) console.error(`${i + 1} played`)
  }
  console.log(`${failed} of ${seeds.length} lives failed`)
  process.exitCode = Math.sign(failed)
}
