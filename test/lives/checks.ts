import { LOGS } from '../../src/core/events/log-counts.ts'
import type { WarningReason } from '../../src/core/events/warnings.ts'
import { median } from '../../src/core/math/median.ts'
import { savedProgress } from '../../src/run/checkpoint/saved-progress.ts'
import { absences, endsBy, has, isCalm, secondsAway, steadyMajority } from './faults.ts'
import { calmAt, type Fault, HEARTBEAT, LINGER, type Life, transferSeconds } from './life.ts'
import { type Mark, weightIn } from './marking-loop.ts'
import { damageOf, gainOf, lossOf } from './model.ts'
import type { Check, Play } from './play.ts'
import { boundOf } from './settings.ts'
import { SPLIT_CHECKS } from './split-checks.ts'

/** Steps of each site that may be on their way into the model at a fault. */
const UNDER_WAY = 12

/** Steps by which a site may be ahead of the slowest. */
const LEAD = 32

/** Steps by which sites may differ and still count as level. */
const LEVEL = 70

/** The part of a fair share by which a site's share may be off. A neighbour learns only in the next exchange that it was clipped. */
const SHARE_ERROR = 0.15

/** Seconds in which most sites notice that one is away. */
const NOTICED = 20

/** The warnings that a full link justifies. */
const OF_LINKS: string[] = ['link-limited'] satisfies WarningReason[]

const stepsOf = (marks: readonly Mark[]): number => marks.reduce((sum, { steps }) => sum + steps, 0)
const holds = (model: Float32Array, mark: Mark): boolean => weightIn(model, mark) > 0.002
const heldBy = (play: Play, model: Float32Array): Mark[] => play.marks.filter(mark => holds(model, mark))
const hasSlowLink = ({ up, down, latency }: Life['sites'][string]): boolean => Boolean(up ?? down ?? latency)
const areEqual = (a: Float32Array, b: Float32Array): boolean => a.every((value, i) => value === b[i])

/** A short run may end while sites are away. They then have nobody to agree with. */
const endsTogether = (play: Play): boolean =>
  isCalm(play.life) ||
  (play.all('result').every(({ at }) => at > calmAt(play.life) + 30) &&
    play.all('final-mean').every(({ at }) => at > calmAt(play.life) + 2 * HEARTBEAT))

/** In the steps of a site, of which a fast one makes more under a deadline. */
const tolerance = ({ life, slowestStep }: Play, id: string): number =>
  UNDER_WAY * (life.hasDeadline ? slowestStep / life.sites[id]!.step : 1)

/** Whether the faults have kept a site away for so long by then that the others may go on without it. They may have awaited news of its step before. */
const mayBeDropped = ({ life, slowestStep }: Play, id: string, at: number): boolean =>
  secondsAway(life, id, at, 15 + 2 * slowestStep + 4 * transferSeconds(life)) >= LINGER - HEARTBEAT - slowestStep

/** The product's warnings and reports are claims to be checked here, and never an excuse. */
const CHECKS: Record<string, Check> = {
  *ends(play) {
    for (const { site, message } of play.failures)
      if (!/disk is full|NaN|No peer could send/.test(message)) yield `${site} failed: ${message}`
    for (const id of play.remaining)
      if (endsTogether(play) && play.all('result', id).length === 0) yield `${id} has no result`
  },

  *'ends in time'(play) {
    const bound = endsBy(play.life, play.orderAt)
    for (const id of play.remaining) {
      const { at = Infinity } = play.all('result', id).at(-1) ?? {}
      // A site that first comes after the end finds nobody who could send it the model.
      if (at > bound && (endsTogether(play) || id in play.checkpoints))
        yield `${id} has not ended by ${Math.round(bound)} s`
    }
  },

  *'true verdict'(play) {
    const results = new Map(play.all('result').map(result => [result.by, result]))
    // A site that is killed while its disk is full loses the model with which it had ended.
    const hasLost = (peer: string, model: string): boolean =>
      has(play.life, 'full-disk') &&
      play
        .all('result', peer)
        .some(result => result.model === model && absences(play.life, peer, peer).some(({ at }) => at > result.at))
    for (const [id, { model, sharedWith }] of results)
      for (const { peer } of sharedWith)
        if ((results.get(peer)?.model ?? model) !== model && !hasLost(peer, model))
          yield `${id} says wrongly that ${peer} has its model`
    if (!endsTogether(play)) return
    const namedBy = (id: string): string =>
      (play.all('result', id).at(-1)?.missing ?? []).map(({ peer }) => peer).join('')
    const steady = steadyMajority(play.life)
    const [witness] = steady
    if (!witness) return
    const named = namedBy(witness)
    // A deadline does not wait for slow links, which can cost even a steady site most of its work.
    const { hasDeadline, algorithm, sites } = play.life
    const racesLinks = hasDeadline && algorithm !== 'sparse' && Object.values(sites).some(hasSlowLink)
    const lacks = play.all('result', witness).at(-1)?.missing ?? []
    const isHeldBack = (id: string): boolean =>
      racesLinks && lacks.some(({ peer, reason }) => peer === id && reason === 'not-averaged')
    for (const id of steady) {
      if (namedBy(id) !== named) yield `${id} misses (${namedBy(id)}), and ${witness} (${named})`
      if (named.includes(id) && !isHeldBack(id)) yield `${id} is called missing, though it was always with the majority`
    }
    const steps = (from: number, to = Infinity): number =>
      play.all('step', witness).filter(({ at }) => at > from && at < to).length
    // Under `sparse`, what a site trained while it was out of reach may have arrived since.
    const held = heldBy(play, play.models[witness]!)
    const hasArrived = (id: string): boolean =>
      play.life.algorithm === 'sparse' && stepsOf(held.filter(({ site }) => site === id)) > 0.9 * steps(0)
    for (const id of play.life.hasDeadline ? [] : Object.keys(play.life.sites).filter(each => !hasArrived(each)))
      for (const { at, to } of absences(play.life, id, witness))
        if (steps(at + NOTICED, to) > Math.max(UNDER_WAY, 0.65 * steps(at)) && !named.includes(id))
          yield `${id} is not called missing, though it missed ${steps(at, to)} of the last ${steps(at)} steps`
  },

  "no site's values are exposed": ({ secrecy }) => secrecy.breaches,

  *'no site dominates a masked sum'({ life, marks, models }) {
    for (const [id, own] of life.isMasked ? Map.groupBy(marks, ({ site }) => site) : []) {
      const weight = median(own.map(mark => weightIn(models.a!, mark)))
      if (weight > 0.5) yield `${id} has the weight ${weight.toFixed(2)}`
    }
  },

  *'one model'(play) {
    const ended = play.remaining.filter(id => play.all('result', id).length > 0)
    for (const id of ended) {
      if (!play.models[id]!.every(Number.isFinite)) yield `${id} ends with NaN`
      if (damageOf(play.models[id]!) > 0.1) yield `${id} ends with a ruined model`
      if (!endsTogether(play)) continue
      if (!areEqual(play.models[id]!, play.models.a!)) yield `${id} ends with another model than a`
      const { notSharedWith } = play.all('result', id).at(-1)!
      for (const { peer } of notSharedWith) if (ended.includes(peer)) yield `${id} says that ${peer} has another model`
    }
  },

  *'saved work survives'(play) {
    if (!endsTogether(play) || has(play.life, 'rollback')) return
    const kept = [play.models.a!, ...play.givenUp.map(({ model }) => model)]
    const allowed = Object.keys(play.life.sites).reduce((sum, id) => sum + tolerance(play, id), 0)
    const parted = play.parted.filter(({ at }) => play.life.faults.every(fault => fault.at < at - 5))
    for (const { site, model, at } of [...play.resumed, ...parted].filter(each => !play.gone.has(each.site))) {
      const lost = stepsOf(heldBy(play, model).filter(mark => !kept.some(each => holds(each, mark))))
      if (lost > allowed) yield `${lost} steps of the model that ${site} had at ${at} s are lost in silence`
    }
    for (const { site, model, at } of play.givenUp) {
      // An outage may since have lost the model that it took.
      const replacement = play.taken.find(each => each.site === site && each.at === at)?.model ?? play.models.a!
      const [own = 0, ...later] = [model, replacement, play.models.a!].map(each =>
        stepsOf(heldBy(play, each).filter(mark => mark.at <= at)),
      )
      const taken = Math.max(...later)
      const lost = heldBy(play, model).filter(mark => !holds(play.models.a!, mark))
      if (stepsOf(lost) > allowed && !play.all('warning', site).some(({ reason }) => reason === 'work-given-up'))
        yield `${site} gave up ${stepsOf(lost)} steps without a word`
      // A minority that was cut off gives way, however much it has trained.
      const authors = Map.groupBy(lost, mark => mark.site)
        .entries()
        .filter(([id, marks]) => stepsOf(marks) > tolerance(play, id))
      const isMinority =
        has(play.life, 'partition') && 2 * authors.toArray().length < Object.keys(play.life.sites).length
      if (own > 1.25 * taken + allowed && !isMinority && damageOf(model) < 1)
        yield `${site} gave up ${own} steps for ${taken}`
    }
  },

  *'a majority keeps its model and its steps'(play) {
    const { life } = play
    for (const id of endsTogether(play) ? steadyMajority(life) : []) {
      const made = play.marks.filter(({ site }) => site === id)
      const lost = stepsOf(made.filter(mark => !holds(play.models[id]!, mark)))
      if (lost > tolerance(play, id)) yield `${lost} of ${id}'s ${stepsOf(made)} steps are not in its model`
      const skipped = Math.round(life.length * (play.checkpoints[id]?.progress?.stoppedAt ?? 1)) - stepsOf(made)
      if (!life.hasDeadline && skipped > UNDER_WAY) yield `${id} skips ${skipped} steps`
      const weighted = play.marks.reduce((sum, mark) => sum + weightIn(play.models[id]!, mark) * mark.steps, 0)
      if (!life.hasDeadline && weighted > 2 * stepsOf(made) + LEVEL + LEAD)
        yield `${id}'s ${stepsOf(made)} steps are drowned in ${Math.round(weighted)}`
    }
  },

  *'sites wait for each other'(play) {
    const { life } = play
    for (const { by, at, reason, message } of play.all('warning')) {
      const [, id = ''] = (reason === 'site-dropped' && /without (\w) /.exec(message)) || []
      if (id && endsTogether(play) && !mayBeDropped(play, id, at)) yield `${by} gives ${id} up at ${Math.round(at)} s`
    }
    const [first] = life.faults.filter(({ kind }) => kind !== 'full-disk')
    if (life.hasDeadline || (first?.kind !== 'kill' && first?.kind !== 'stop') || Object.keys(life.sites).length > 9)
      return
    const end = Math.min(first.to, first.at + LINGER, ...life.faults.flatMap(({ at }) => (at > first.at ? at : [])))
    for (const id of play.remaining) {
      const steps = play.all('step', id).filter(({ at }) => at > first.at && at < end).length
      if (steps > LEVEL + UNDER_WAY) yield `${id} makes ${steps} steps while it should wait for ${first.sites}`
    }
  },

  *'the matrix learns'(play) {
    const model = play.models.a!
    const steps = play.marks.reduce((sum, mark) => sum + weightIn(model, mark) * mark.steps, 0)
    // `sparse` lengthens steps, and a site that takes another model drops what it has not sent.
    const [least, most] = play.life.algorithm === 'sparse' ? [0.4, Object.keys(play.life.sites).length + 1] : [0.6, 1.6]
    if (!(gainOf(model) > least * steps - 2 && gainOf(model) < most * steps + 2))
      yield `${Math.round(steps)} steps have taken the matrix as far as ${Math.round(gainOf(model))} should`
  },

  *'a common gradient meets a common state'({ machines, life }) {
    const steps = Object.entries(machines).flatMap(([site, { rounds }]) => rounds.map(round => ({ site, ...round })))
    for (const [first, ...others] of Map.groupBy(steps, ({ gradient }) => gradient).values())
      for (const { site, at, matrix, optimizer } of others) {
        // A round that breaks at its very end counts for only some members. They find out in the next one.
        const before = machines[site]!.rounds.filter(round => round.at < at).at(-2)?.at ?? 0
        const breaks = ({ kind, sites }: Fault): boolean =>
          ['cut', 'partition', 'rollback'].includes(kind) || [...sites].some(id => id !== site && id !== first!.site)
        if (life.faults.some(fault => fault.at > before && fault.at < at && breaks(fault))) continue
        const who = `${site} and ${first!.site} make a step at ${Math.round(at)} s`
        // The mean of equal parameters may be rounded.
        if (matrix.some((value, i) => Math.abs(value - first!.matrix[i]!) > 1e-6))
          yield `${who} from different parameters`
        if (optimizer !== first!.optimizer) yield `${who} with different optimizers`
      }
  },

  *'the best model is kept'(play) {
    const { life, machines, models } = play
    const scorers = (loss: number) => Object.values(machines).filter(({ scored }) => scored.includes(loss))
    for (const [id, { best }] of Object.entries(machines)) {
      for (const [i, loss] of best.entries()) {
        if (scorers(loss).length === 0) yield `${id} keeps a model that nobody has scored`
        // A site that has not scored the earlier model cannot know that it was better.
        const areCompared = scorers(loss).every(machine => scorers(best[i - 1]!).includes(machine))
        if (areCompared && loss > best[i - 1]! + 1e-6) yield `${id} replaces a loss of ${best[i - 1]} by ${loss}`
      }
      const isJudged =
        life.sites[id]!.validates && endsTogether(play) && play.gone.size === 0 && !has(play.life, 'full-disk')
      const final = isJudged && lossOf(models[id]!, life.overfitsAt)
      if (final && !(best.at(-1)! <= final + 1e-6)) yield `${id} keeps a loss of ${best.at(-1)}, and ends with ${final}`
    }
  },

  *'a rollback holds'(play) {
    const { kept, at = 0, sites = '' } = play.rollback ?? {}
    if (!kept || !endsTogether(play) || [...sites].every(id => play.gone.has(id))) return
    const undone = heldBy(play, play.models.a!).filter(mark => mark.at < at && weightIn(kept.parameters, mark) === 0)
    if (undone.length > 0) yield `${stepsOf(undone)} steps from before the order are back in the model`
  },

  *'work counts once'(play) {
    const weights = play.marks.map(mark => weightIn(play.models.a!, mark))
    // A sparse update rounds a short mark up to the size of the others.
    const most = Math.max(...weights.map((weight, i) => weight * Math.min(1, play.marks[i]!.steps / 4)))
    if (most > 1.6) yield `some steps count ${most.toFixed(1)} times`
    const total = play.remaining
      .map(id => median(weights.filter((_, i) => play.marks[i]!.site === id)))
      .reduce((sum, weight) => sum + weight, 0)
    if (isCalm(play.life) && Math.abs(total - 1) > 0.25) yield `the sites' weights add up to ${total.toFixed(2)}`
  },

  *'each site has its share'(play) {
    const { life, marks, models } = play
    const ids = Object.keys(life.sites)
    // Above eight sites, neighbours differ in degree. Under a deadline, sites are weighted by their steps.
    if (!isCalm(life) || life.hasDeadline || (life.algorithm !== 'pairwise' && life.algorithm !== 'fragments')) return
    for (const id of ids) {
      const own = marks.filter(({ site }) => site === id)
      const share =
        (ids.length * own.reduce((sum, mark) => sum + weightIn(models.a!, mark) * mark.steps, 0)) / stepsOf(own)
      if (Math.abs(share - 1) > SHARE_ERROR) yield `${id} has ${share.toFixed(2)} of a fair share of the model`
    }
  },

  *'true report'(play) {
    if (isCalm(play.life))
      for (const { by, reason, message } of play.all('warning'))
        if (!/disk is full|no space/.test(message) && !(play.life.isBusy && OF_LINKS.includes(reason)))
          yield `${by} warns without a fault: ${message}`
    if (!endsTogether(play)) return
    const held = heldBy(play, play.models.a!)
    const steps = (id: string): number => stepsOf(held.filter(({ site }) => site === id))
    const share = (id: string): number => steps(id) / tolerance(play, id)
    const most = Math.max(...Object.keys(play.life.sites).map(share))
    const isEven = !play.life.hasDeadline && !has(play.life, 'partition', 'firewall', 'cut')
    for (const by of play.remaining)
      for (const { id, missing, steps: said } of play.all('report', by).at(-1)?.sites ?? []) {
        // A fast site makes its whole lead between two steps of the others, and may be cut off before they have averaged.
        const lead = 8 * play.life.sites[id]!.step < play.slowestStep ? LEAD : 0
        const allowed = 0.2 * steps(id) + Math.max(lead, tolerance(play, id)) * play.life.faults.length
        if (Math.abs((said ?? 0) - steps(id)) > allowed)
          yield `${by} reports ${said} steps of ${id}, and holds ${steps(id)}`
        if (isEven && (missing ? share(id) === most && !mayBeDropped(play, id, play.orderAt) : share(id) < 0.1 * most))
          yield `${by} calls ${id} ${missing ?? 'included'}, with ${steps(id)} steps in the model`
      }
  },

  *'all train again'(play) {
    if (play.all('state').some(({ state, at }) => state === 'lingering' && at < play.orderAt)) return
    const seconds = 15 + 4 * play.slowestStep + 2 * transferSeconds(play.life)
    const trains = (id: string): boolean =>
      play.all('step', id).some(({ at }) => at > play.orderAt - seconds && at < play.orderAt)
    // Sites that never heard of a departure wait for LINGER, from when their lead is used up.
    if (has(play.life, 'leave') && has(play.life, 'kill', 'stop', 'partition', 'cut', 'firewall')) return
    const reached = (id: string): number => play.checkpoints[id]?.progress?.stoppedAt ?? 0
    for (const id of play.remaining)
      if (!trains(id) && !play.remaining.some(other => trains(other) && reached(other) < reached(id)))
        yield `${id} stands still although the faults are over`
  },

  *'the step follows the model'(play) {
    if (!endsTogether(play) || play.life.hasDeadline || play.life.length < 5000) return
    // In a large run, the pace is passed on from site to site, and leads add up.
    const others = Object.keys(play.life.sites).length - 1
    const hops = others > 8 ? Math.log2(others) : 1
    const reached = (id: string): number => play.life.length * (play.checkpoints[id]?.progress?.stoppedAt ?? 0)
    for (const id of play.remaining)
      if (Math.abs(reached(id) - reached('a')) > hops * LEVEL)
        yield `${id} ends at step ${Math.round(reached(id))} of the run, and a at ${Math.round(reached('a'))}`
  },

  *'few downloads'(play) {
    // Each site that returns may bring a better model.
    const causes = play.life.faults.map(({ kind, sites }) =>
      ['kill', 'stop'].includes(kind) ? sites.length : Number(!['full-disk', 'leave', 'remove'].includes(kind)),
    )
    // A partition that begins in the middle of a sum leaves some sites of each side without it.
    if (play.life.algorithm === 'all-reduce' && has(play.life, 'partition')) causes.push(1)
    for (const id of play.remaining) {
      const downloads = play.all('state', id).filter(({ state, detail }) => state === 'fetching' && !detail)
      const failed = play.failures.filter(({ site }) => site === id).length
      // The order to end may find only some all-reduce sites in a step. The others then fetch its result.
      const missesLast = play.life.algorithm === 'all-reduce' && downloads.some(({ at }) => at > play.orderAt)
      const count = downloads.length - Number(missesLast)
      if (count - failed > causes.reduce((sum, each) => sum + each, 1)) yield `${id} downloads the model ${count} times`
    }
  },

  *'bounded staleness'(play) {
    for (const { by, outcome, staleness } of play.all('exchange'))
      if (outcome === 'ok' && staleness > boundOf(play.life)) yield `${by} applied an update ${staleness} steps late`
  },

  *'bounded checkpoints'({ checkpoints, life }) {
    for (const [id, { progress }] of Object.entries(checkpoints)) {
      const text = JSON.stringify(progress)
      if (!savedProgress.safeParse(JSON.parse(text)).success) yield `${id} cannot read its checkpoint`
      const logs = Object.keys(progress?.version?.counts ?? {}).length
      if (logs > LOGS.listed) yield `${id} lists ${logs} logs of updates`
      if (text.length > 1000 * Object.keys(life.sites).length) yield `${id} stores ${text.length} bytes of progress`
    }
  },
}

/** A tight bound refuses honest updates, so it promises nothing of the sites' shares. */
const UNDER_TIGHT_BOUND = Object.fromEntries(['ends', 'bounded staleness'].map(name => [name, CHECKS[name]!]))

const checksOf = (life: Life): Record<string, Check> =>
  life.split ? SPLIT_CHECKS : boundOf(life) < UNDER_WAY ? UNDER_TIGHT_BOUND : CHECKS

/** The first finding of each check that fails. */
export const findingsOf = (play: Play): Record<string, string> =>
  Object.fromEntries(
    Object.entries(checksOf(play.life)).flatMap(([name, check]) =>
      [...check(play)].slice(0, 1).map(text => [name, text]),
    ),
  )
