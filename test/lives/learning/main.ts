// node test/lives/learning/main.ts <seed>      trains under combinations that hold every allowed pair of features
// node test/lives/learning/main.ts <pattern>   under all whose titles match; for a single one, prints what happened
import { printEvents } from '../print-events.ts'
import { ALLOWED, coverPairs, titleOf } from './combinations.ts'
import { learn } from './learning.ts'

const [wanted = '0'] = process.argv.slice(2)
const chosen = /^\d+$/.test(wanted) ? coverPairs(Number(wanted)) : ALLOWED.filter(each => titleOf(each).match(wanted))
const listed = (scores: Record<string, number>): string =>
  Object.values(scores)
    .map(score => Math.round(100 * score))
    .join(' ')

for (const combination of chosen) {
  const { play, task, scores, loss, findings } = await learn(combination)
  if (chosen.length === 1) printEvents(play)
  const compared = `${listed(scores)} (pooled ${listed(task.pooled)}), loss ${loss.toFixed(2)} (alone ${task.lossAlone.toFixed(2)})`
  const warnings = new Set(play.all('warning').map(({ reason }) => reason))
  console.log(`${titleOf(combination)}: ${compared} in ${Math.round(play.now)} s`, ...warnings)
  for (const finding of findings) console.log(`  FAILS: ${finding}`)
  if (findings.length > 0) process.exitCode = 1
}
