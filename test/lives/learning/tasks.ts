// Tiny models, and data of which each site has a part that no other has.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createRouter } from '../../../src/compute/trainer/open-run.ts'
import { TrainerPool } from '../../../src/compute/trainer/trainer-pool.ts'
import { random } from '../../../src/core/math/random.ts'
import { systemClock } from '../../../src/core/time/clock.ts'
import { idx } from '../../../src/experiment/simulation/drawn-digits.ts'
import { trainerConfig } from '../../../src/run/model/trainer-settings.ts'
import { parseSpecification } from '../../../src/run/specification/parse.ts'
import { processFolder } from '../../support/tiny-text.ts'
import type { Combination } from './combinations.ts'

type Layout = Combination['layout']

export const STEPS = 100

/** Three sites share most classes, so they can outvote the fourth. The last site is the one in trouble. */
const CLASSES = { a: '01234555', b: '01234666', c: '01234777', d: '89' }
const WORDS = { a: 'red sky palm', b: 'CAT DOG MULE' }

/** With this much noise the classes overlap, so a site that is outvoted loses its own. */
const [SIDE, NOISE] = [6, 90]
const folder = processFolder()
const draws = random('classes')
const PATTERNS = Array.from({ length: 10 }, () => Array.from({ length: SIDE ** 2 }, () => 80 + 96 * draws.integer(2)))

function written(name: string, content: string | Buffer): string {
  writeFileSync(join(folder, name), content)
  return join(folder, name)
}

/** Noisy patterns of these classes in equal parts, as IDX files. A single 9 gives every model ten classes. */
function writeImages(name: string, classes: string, count: number): string[] {
  const labels = [...Array.from({ length: count }, () => Number(classes[draws.integer(classes.length)])), 9]
  const pixels = labels.flatMap(label => PATTERNS[label]!.map(value => value + NOISE * draws.normal()))
  const files = [
    idx([labels.length, SIDE, SIDE], new Uint8Array(Uint8ClampedArray.from(pixels))),
    idx([labels.length], Uint8Array.from(labels)),
  ]
  return files.map((content, i) => written(`${name}.${i}`, content))
}

function imageFiles() {
  const sites = Object.entries(CLASSES).map(([site, classes]) => ({
    site,
    own: writeImages(site, classes, 800),
    test: writeImages(`${site}-test`, classes.replace('01234', ''), 800),
  }))
  const mixture = Object.values(CLASSES).map(classes => classes.padEnd(8, classes))
  return { sites, pooled: writeImages('pooled', mixture.join(''), 3200) }
}

function textFiles() {
  const sites = Object.entries(WORDS).map(([site, words]) => {
    const [stream, list] = [random(site), words.split(' ')]
    const text = (): string => Array.from({ length: 3000 }, () => list[stream.integer(list.length)]).join(' ')
    return { site, own: [written(`${site}.txt`, text())], test: [written(`${site}-test.txt`, text())] }
  })
  return { sites, pooled: sites.flatMap(({ own }) => own) }
}

const FILES = { images: imageFiles(), text: textFiles() }

/** The keys of run.yaml for the unsplit model. Clipping has its default. */
export function settingsOf(layout: Layout) {
  const common = { seed: 1, steps: STEPS, shards: 1, schedule: { warmup: 5 }, evaluation: { every: 1e6, batches: 2 } }
  if (layout === 'whole')
    return {
      ...common,
      model: { kind: 'mlp', hidden: [32] },
      data: { kind: 'images', images: 'own', labels: 'own', partitions: 1 },
      batch: 32,
      optimizer: { kind: 'adamw', learningRate: 0.01 },
    }
  const experts = { experts: { experts: 2 }, copies: { experts: 2, route: 'token' } }[layout as string]
  return {
    ...common,
    model: { layers: layout === 'stages' ? 2 : 1, width: 16, heads: 2, context: 16, ...experts },
    data: { paths: ['own.txt'], partitions: 1 },
    batch: 2,
    optimizer: { kind: 'adamw', learningRate: 0.02 },
  }
}

type Scores = Record<string, number>

export interface Task {
  /** By site. */
  pools: Record<string, TrainerPool>
  score(modelFor: (site: string) => Float32Array): Promise<Scores>
  /** The mean validation loss of all sites. */
  loss(modelFor: (site: string) => Float32Array): Promise<number>
  pooled: Scores
  /** The lowest such loss that the first site reaches alone, be it by not training. */
  lossAlone: number
}

async function openTask(layout: Layout): Promise<Task> {
  const [settings, files] = [settingsOf(layout), FILES[layout === 'whole' ? 'images' : 'text']]
  const configOf = (data: string[], changes = {}) => {
    const specification = parseSpecification(JSON.stringify({ ...settings, sites: {}, ...changes }))
    return trainerConfig({ specification, partition: 0 }, { compute: { threads: 1 }, data })
  }
  const router = layout === 'experts' && (await createRouter(configOf(files.pooled)))
  const open = (data: string[], expert: number, changes = {}): Promise<TrainerPool> => {
    const config = configOf(data, changes)
    const experts = router && { experts: { router, hosted: [expert], ownText: true } }
    return TrainerPool.open({ ...config, own: { ...config.own, ...experts } })
  }
  const pools: Record<string, TrainerPool> = {}
  const tests: Record<string, TrainerPool> = {}
  for (const [i, { site, own, test }] of files.sites.entries()) {
    pools[site] = await open(own, i)
    tests[site] = await open(test, i, { data: { ...settings.data, validation: 0.5 }, evaluation: { batches: 16 } })
  }
  /** By site, on what only that site knows: the accuracy, or for text the geometric mean of the right token's probability. */
  const score = async (modelFor: (site: string) => Float32Array): Promise<Record<string, number>> => {
    const scores: Record<string, number> = {}
    for (const [site, test] of Object.entries(tests)) {
      const { loss, metrics } = await test.evaluate(() => modelFor(site))
      scores[site] = layout === 'whole' ? metrics.accuracy! : Math.exp(-loss)
    }
    return scores
  }
  const loss: Task['loss'] = async modelFor => {
    const all = await Promise.all(Object.entries(pools).map(([site, pool]) => pool.evaluate(() => modelFor(site))))
    return all.reduce((sum, each) => sum + each.loss / all.length, 0)
  }
  // One path through the experts is as large as the dense model that slices divide.
  if (layout === 'experts') return { ...(await taskOf('slices')), pools, score, loss }
  const pooled = await trained(await open(files.pooled, 0, { batch: settings.batch * files.sites.length }), STEPS)
  const lossAlone = Math.min(await loss(await trained(pools.a!, 0)), await loss(await trained(pools.a!, STEPS)))
  return { pools, score, loss, pooled: await score(pooled), lossAlone }
}

async function trained(pool: TrainerPool, steps: number): Promise<() => Float32Array> {
  const { trainer, parameters } = await pool.trainer({ partition: 0, stream: 'alone', clock: systemClock })
  await trainer.run(steps, () => {}, new AbortController().signal)
  return () => parameters
}

const opened: Partial<Record<Layout, Promise<Task>>> = {}

/** Compiling takes longer than a life, so all lives of a process share a task. */
export const taskOf = (layout: Layout): Promise<Task> => (opened[layout] ??= openTask(layout))
