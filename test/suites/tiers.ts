import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Costs, costOf, readCosts } from './costs.ts'

/**
 * `npm test` runs the quick files. CI adds the usual ones and a quarter of the long ones. Those that need the machine to themselves
 * run only before a release.
 */
export const TIERS = ['quick', 'usual', 'long', 'alone'] as const
export type Tier = (typeof TIERS)[number]

/** The processor seconds from which a file leaves a tier for the next. */
const QUICK_SECONDS = 12
const USUAL_SECONDS = 30

/** These need no network, Python or browser. That rules out WebGPU, whose software driver comes with Chromium. */
const SELF_CONTAINED = /^test\/(unit|compliance)\/(?!.*webgpu)/

const ROOT = join(import.meta.dirname, '../..')

export const testFiles = (): string[] =>
  globSync(['test/**/*.test.ts', 'python/tests/test_*.py'], { cwd: ROOT })
    .map(file => file.replaceAll('\\', '/'))
    .sort()

/** A comment such as `// Tier: usual, because …` overrides the cost. */
export function tierOf(file: string, source: string, costs: Costs): Tier {
  const mark = /^(?:\/\/|#) Tier: (\w+)/m.exec(source)?.[1]
  if (mark) {
    if (!TIERS.includes(mark as Tier)) throw new Error(`${file}: expected the tier ${TIERS.join(', ')}, got ${mark}`)
    return mark as Tier
  }
  const seconds = costOf(file, costs)
  if (seconds >= USUAL_SECONDS) return 'long'
  return seconds < QUICK_SECONDS && SELF_CONTAINED.test(file) ? 'quick' : 'usual'
}

export function filesByTier(): Record<Tier, string[]> {
  const costs = readCosts()
  const found = Object.groupBy(testFiles(), file => tierOf(file, readFileSync(join(ROOT, file), 'utf8'), costs))
  return { quick: [], usual: [], long: [], alone: [], ...found }
}

/** Deals the files into four quarters of about equal cost, and returns the one that a commit's hash selects. */
export function quarterOf(files: readonly string[], costs: Costs, commit: string): string[] {
  const seconds = (file: string): number => costOf(file, costs)
  const quarters = Array.from({ length: 4 }, () => ({ files: [] as string[], seconds: 0 }))
  for (const file of files.toSorted((a, b) => seconds(b) - seconds(a))) {
    const cheapest = quarters.reduce((a, b) => (b.seconds < a.seconds ? b : a))
    cheapest.files.push(file)
    cheapest.seconds += seconds(file)
  }
  return quarters[Number.parseInt(commit.at(-1)!, 16) % quarters.length]!.files
}
