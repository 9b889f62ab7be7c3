// The promise to a site: the final model has learned what only that site knows, or the result names the site.
import { ShardTrainers } from '../../../src/compute/trainer/shard-trainers.ts'
import { traitsOf } from '../../../src/core/combinations/algorithms.ts'
import { expertName, trainedShards } from '../../../src/core/model/shard-layout.ts'
import { outlived } from '../../../src/experiment/simulation/abortable-clock.ts'
import { timedGraph } from '../../../src/experiment/simulation/timed-graph.ts'
import { externalSpecification } from '../../../src/peer/external/external-specification.ts'
import { parseSpecification } from '../../../src/run/specification/parse.ts'
import { resolveDefaults } from '../../../src/run/specification/resolve-defaults.ts'
import type { RunSpecification } from '../../../src/run/specification/schema.ts'
import type { Fault, Life } from '../life.ts'
import { hostOf } from '../machine.ts'
import { Play, type Workload } from '../play.ts'
import { adamLoop, type SavedAdam, tensorsOf } from './adam-loop.ts'
import { averagingOf, type Combination } from './combinations.ts'
import { resumesMoments } from './moments.ts'
import { STEPS, settingsOf, type Task, taskOf } from './tasks.ts'
import { FinalMeanWatch, relativeLoss } from './weights.ts'

/** The algorithms that must learn every site's data. The others are for research, and need only beat a lone site. */
const FOR_USERS = ['pairwise', 'fragments', 'sparse', 'all-reduce']
/** Shares of pooled training's score on what only one site knows. Pooled training has every site's data all along, in equal parts. */
const LEAST_SHARE = { usual: 0.75, lateOrLight: 0.6 }
/** A result must not name a site that reaches this share. */
const LEARNED = 0.9
/** The defaults of these algorithms mix over thousands of steps. */
const FOR_SHORT_RUN: Partial<Record<Combination['algorithm'], object>> = {
  sparta: { fraction: 0.5, every: 2 },
  easgd: { every: 2 },
  diloco: { every: 5 },
  noloco: { every: 5 },
  choco: { fraction: 0.5, gamma: 0.5, every: 2 },
}
const STEP_SECONDS = 0.25
const EXAMPLES: Record<string, number> = { a: 900, b: 600, c: 600, d: 600 }
/** With those numbers, the first site's relative loss is at most this share of what it is with equal ones. */
const HEAVIER_LOSS = 0.97

const isCut = ({ layout }: Combination): boolean => layout === 'stages' || layout === 'slices'

/** Without a wait, the others would finish during the sleep or the outage. */
export function lifeOf(combination: Combination, ids: readonly string[]): Life {
  const [{ trouble }, sites] = [combination, ids.at(-1)!]
  const faults: Record<typeof trouble, Fault[]> = {
    slow: [],
    sleeping: [{ kind: 'sleep', sites, at: 12, to: 52 }],
    late: [{ kind: 'late', sites, at: 8, to: 8 }],
    restarted: [{ kind: 'kill', sites, at: 14, to: 44 }],
  }
  const stepOf = (id: string): number => STEP_SECONDS * (trouble === 'slow' && id === sites ? 5 : 1)
  return {
    seed: 0,
    algorithm: 'pairwise', // the workload has its own specification
    length: STEPS,
    hasDeadline: false,
    checkpointEvery: 10,
    hasSmallStore: false,
    sites: Object.fromEntries([...ids, ...(isCut(combination) ? 'xy' : '')].map(id => [id, { step: stepOf(id) }])),
    faults: faults[trouble],
  }
}

function specificationOf(combination: Combination, task: Task, changes: object): RunSpecification {
  const { layout, weights, trainer, algorithm } = combination
  const sections = {
    averaging: { ...averagingOf(combination), ...FOR_SHORT_RUN[algorithm] },
    sites: { weights },
    checkpoint: { every: 10 },
    heartbeat: { interval: 2, timeout: 10 },
  }
  const split = isCut(combination) && { [layout]: 2 }
  return resolveDefaults(
    trainer === 'loop'
      ? externalSpecification({ tensors: tensorsOf(task.pools.a!) }, sections)
      : parseSpecification(JSON.stringify({ ...settingsOf(layout), ...split, ...sections, ...changes })),
    { start: {} },
  )
}

const partsOf = ({ layout }: Combination, { pools }: Task, site: string): ShardTrainers =>
  new ShardTrainers(pools[site] ?? pools.a!, { kind: layout === 'stages' ? 'stage' : 'slice', count: 2 })

export function workloadOf(combination: Combination, task: Task, examples = EXAMPLES, changes = {}) {
  const specification = specificationOf(combination, task, changes)
  const disks: Record<string, { saved?: SavedAdam }> = {}
  const [finalMean, withMoments] = [new FinalMeanWatch(), new Set<string>()]
  const workload: Workload = {
    specification,
    async open({ site, clock, time, dead, stepMs, resumed }) {
      const [pool, expert] = [task.pools[site], Object.keys(task.pools).indexOf(site)]
      const role = { partition: 0, stream: `${site} ${time.now()}`, clock, expert, examples: examples[site]! }
      const timed: Parameters<typeof adamLoop>[1] = { ...role, adapt: graph => timedGraph(graph, time, stepMs, dead) }
      if (combination.trainer === 'loop') {
        disks[site] ??= {}
        const { loop, parameters } = await adamLoop(pool!, timed, disks[site])
        const trainer = hostOf(loop, specification, clock)
        if (resumed) await trainer.restore(resumed)
        if (resumed && disks[site].saved?.step === resumed.step) withMoments.add(site)
        return { trainer, parameters }
      }
      const compute = async <T>(work: () => Promise<T>, share: number): Promise<T> => {
        const result = await outlived(time.busy(work()), dead)
        if (share > 0) await outlived(time.sleep(stepMs(share)), dead)
        return result
      }
      // The founder trains all experts until another site takes one.
      const hosts =
        combination.layout === 'copies'
          ? (resumed?.hosts ?? trainedShards(pool!.layout, [0, 1].slice(expert).map(expertName)))
          : undefined
      const opened = isCut(combination)
        ? await partsOf(combination, task, site).trainer({ ...role, part: pool ? 0 : 1, compute })
        : await pool!.trainer({ ...timed, trains: hosts?.filter(name => name.startsWith('expert')) })
      Object.assign(opened.trainer.description, { examples: role.examples })
      if (resumed && (await resumesMoments(opened.trainer, resumed))) withMoments.add(site)
      finalMean.watch(site, opened.trainer, opened.parameters)
      return { ...opened, hosts }
    },
  }
  return { workload, finalMean, withMoments }
}

function* findingsOf(play: Play, combination: Combination, task: Task, scores: Record<string, number>) {
  const { algorithm, trouble, trainer, weights } = combination
  const late = trouble === 'late' && play.life.faults[0]!.sites
  for (const { site, message } of play.failures) yield `${site} failed: ${message}`
  const result = play.all('result', 'a').at(-1)
  // A research algorithm may leave sites so far apart that one refuses their mean. Its result must then name the others.
  const apart =
    !FOR_USERS.includes(algorithm) && result?.refusedMean ? result.notSharedWith.map(({ peer }) => peer) : []
  for (const id of play.remaining) {
    const own = play.all('result', id).at(-1)
    if (!own || own.at > play.orderAt) yield `${id} does not end by itself`
    else if (own.model !== result?.model && !apart.includes(id)) yield `${id} ends with another model than a`
  }
  const named = result?.missing.map(({ peer }) => peer) ?? []
  // No site is away for longer than the others must wait, so only a late one may be missing.
  for (const id of named) if (id !== late && FOR_USERS.includes(algorithm)) yield `${id} is missing`
  for (const [id, score] of Object.entries(scores)) {
    if (
      !play
        .all('report', 'a')
        .at(-1)
        ?.sites.some(site => site.id === id && site.steps)
    )
      yield `${id} is not reported`
    const share = LEAST_SHARE[id === late || (weights === 'examples' && id !== 'a') ? 'lateOrLight' : 'usual']
    if (FOR_USERS.includes(algorithm) && named.includes(id) && score >= LEARNED * task.pooled[id]!)
      yield `${id} is called missing, but scores ${score.toFixed(2)}`
    if (FOR_USERS.includes(algorithm) && !named.includes(id) && !(score >= share * task.pooled[id]!))
      yield `${id} scores ${score.toFixed(2)} on its own data, and pooled training ${task.pooled[id]!.toFixed(2)}`
  }
  const ages = new Set(Object.values(play.checkpoints).map(({ optimizerAge }) => optimizerAge))
  if (algorithm === 'all-reduce' && trainer === 'built-in' && ages.size > 1)
    yield `equal gradients have met optimizers of the ages ${[...ages]}`
}

export async function learn(combination: Combination) {
  const task = await taskOf(combination.layout)
  const life = lifeOf(combination, Object.keys(task.pools))
  const { workload, finalMean, withMoments } = workloadOf(combination, task, EXAMPLES)
  const play = await new Play(life, workload).run()
  const hosted = [play.models.a!, play.models.x!].map((parameters, part) => ({ parameters, part }))
  const [whole] = isCut(combination) ? await partsOf(combination, task, 'a').complete(hosted) : [play.models.a!]
  // A site's text goes through the trunk and its own expert.
  const modelFor = (site: string): Float32Array => (combination.layout === 'experts' ? play.models[site]! : whole!)
  const [scores, loss] = [await task.score(modelFor), await task.loss(modelFor)]
  const findings = [...findingsOf(play, combination, task, scores)]
  if (!(loss < task.lossAlone)) findings.push(`the loss is ${loss}, and that of a lone site ${task.lossAlone}`)
  for (const { kind, sites } of life.faults)
    if (kind === 'kill' && !withMoments.has(sites)) findings.push(`${sites} resumes without its checkpoint's moments`)
  const { algorithm, layout, weights, trainer } = combination
  if (weights === 'examples' && layout === 'whole' && FOR_USERS.includes(algorithm)) {
    const twin = await new Play(life, workloadOf(combination, task, { ...EXAMPLES, a: EXAMPLES.b! }).workload).run()
    const share = (await relativeLoss(task, whole!)) / (await relativeLoss(task, twin.models.a!))
    if (!(share < HEAVIER_LOSS)) findings.push(`more examples leave a with ${share.toFixed(2)} of its relative loss`)
    if (trainer === 'built-in' && traitsOf({ algorithm }).mixesShards)
      findings.push(...finalMean.findings(whole!, EXAMPLES))
  }
  return { play, task, scores, loss, findings }
}
