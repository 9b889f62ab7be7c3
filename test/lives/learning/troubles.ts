// The result's promise under outages and slow links: a site is named if its own classes get under half of their score
// without the fault, and no healthy run names one.
import type { Fault, Life } from '../life.ts'
import { Play } from '../play.ts'
import type { Combination } from './combinations.ts'
import { lifeOf, workloadOf } from './learning.ts'
import { taskOf } from './tasks.ts'

export const ALGORITHMS = ['pairwise', 'fragments', 'sparse', 'all-reduce'] as const

/** The seconds of a run with a deadline, in which a site makes twice the steps of a run without one. */
const SECONDS = 50

/** This site has five classes that others have too, and one of its own. */
const ODD = 'c'

interface Trouble {
  outages?: [from: number, to: number][]
  /** The sites behind a slow link, and its Mb/s. */
  slow?: [sites: string, megabits: number]
}

/** A run of steps waits a minute for an absent site, so only a longer outage costs it anything. */
const TROUBLES: Record<'time' | 'steps', Record<string, Trouble>> = {
  time: {
    'an early outage': { outages: [[3, 28]] },
    'a late outage': { outages: [[20, 42]] },
    'a long outage': { outages: [[3, 44]] },
    'a flapping link': {
      outages: [
        [4, 18],
        [24, 38],
      ],
    },
    'its slow link': { slow: [ODD, 0.06] },
    'slow links': { slow: ['abcd', 0.1] },
  },
  steps: {
    'an outage': { outages: [[3, 85]] },
    'a long outage': { outages: [[3, 93]] },
    'its slow link': { slow: [ODD, 0.06] },
    'slow links': { slow: ['abcd', 0.1] },
  },
}

type Length = keyof typeof TROUBLES

async function outcomeOf(
  algorithm: Combination['algorithm'],
  length: Length,
  { outages = [], slow }: Trouble,
  seed: number,
) {
  const task = await taskOf('whole')
  const combination = {
    algorithm,
    layout: 'whole',
    masks: false,
    weights: 'equal',
    trainer: 'built-in',
    trouble: 'late',
  } as const
  const plain = lifeOf(combination, Object.keys(task.pools))
  const linkOf = (id: string) => slow?.[0].includes(id) && { up: slow[1], down: slow[1] }
  const life: Life = {
    ...plain,
    seed,
    hasDeadline: length === 'time',
    sites: Object.fromEntries(Object.entries(plain.sites).map(([id, site]) => [id, { ...site, ...linkOf(id) }])),
    faults: outages.map(([at, to]): Fault => ({ kind: 'partition', sites: ODD, at, to })),
  }
  const settings = {
    seed,
    evaluation: { every: 20, batches: 4 },
    ...(life.hasDeadline && { steps: undefined, time: SECONDS }),
  }
  const play = await new Play(life, workloadOf(combination, task, undefined, settings).workload).run()
  const result = play.all('result', 'a').at(-1)
  const named = result?.missing.map(({ peer }) => peer)
  const blamesLinks = result?.remedy?.includes('Slow links') ?? false
  const warnings = [...new Set(play.all('warning').map(({ reason }) => reason))]
  return { named, blamesLinks, warnings, score: (await task.score(() => play.models.a!))[ODD]! }
}

/** Plays a healthy run, and one with each of these troubles. @returns a line for each, and what breaks the promise */
export async function judgeTroubles(
  algorithm: Combination['algorithm'],
  length: Length,
  { troubles = Object.keys(TROUBLES[length]), seed = 1 } = {},
): Promise<{ lines: string[]; findings: string[] }> {
  const [lines, findings] = [[] as string[], [] as string[]]
  const healthy = await outcomeOf(algorithm, length, {}, seed)
  if (healthy.named?.length !== 0) findings.push(`a healthy run names ${healthy.named}`)
  if (healthy.warnings.length > 0) findings.push(`a healthy run warns: ${healthy.warnings}`)
  for (const title of troubles) {
    const { named, blamesLinks, warnings, score } = await outcomeOf(algorithm, length, TROUBLES[length][title]!, seed)
    const line = `${title}: ${score.toFixed(2)} of ${healthy.score.toFixed(2)}, missing (${named})`
    lines.push([line, ...warnings].join(' '))
    if (!named || (score < healthy.score / 2 && !named.includes(ODD))) findings.push(line)
    if (blamesLinks && !TROUBLES[length][title]!.slow) findings.push(`${title}: the links are blamed`)
    if (title === 'slow links' && named?.length && !blamesLinks) findings.push(`${title}: the links are not blamed`)
    for (const alarm of ['data-not-learned', 'loss-spike'])
      if (warnings.includes(alarm)) findings.push(`${title}: a false ${alarm}`)
  }
  return { lines, findings }
}
