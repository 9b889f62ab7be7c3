import { LOGS } from '../../src/core/log-counts.ts'
import { median } from '../../src/core/median.ts'
import { savedProgress } from '../../src/peer/progress/saved-progress.ts'
import { calmAt, type Fault } from './life.ts'
import { type Mark, weightIn } from './marking-loop.ts'
import type { Play } from './play.ts'

/** Steps of each site that may be on their way into the model at a fault. */
const UNDER_WAY = 12

/** Steps by which sites may differ and still count as level. */
const LEVEL = 70

const sitesOf = ({ life, gone }: Play): string[] => Object.keys(life.sites).filter(id => !gone.has(id))
const stepsOf = (marks: readonly Mark[]): number => marks.reduce((sum, { steps }) => sum + steps, 0)
const holds = (model: Float32Array, mark: Mark): boolean => weightIn(model, mark) > 0.002
const heldBy = (play: Play, model: Float32Array): Mark[] => play.marks.filter(mark => holds(model, mark))
const has = ({ life }: Play, ...kinds: Fault['kind'][]): boolean => life.faults.some(({ kind }) => kinds.includes(kind))
const isCalm = ({ life }: Play): boolean => life.faults.every(({ kind }) => kind === 'firewall' || kind === 'full-disk')
const areEqual = (a: Float32Array, b: Float32Array): boolean => a.every((value, i) => value === b[i])

/** A short run may end while sites are away. They then have nobody to agree with. */
const endsTogether = (play: Play): boolean =>
  isCalm(play) || play.all('result').every(({ at }) => at > calmAt(play.life) + 30)

/** In the steps of a site, of which a fast one makes more under a deadline. */
const tolerance = ({ life, slowestStep }: Play, id: string): number =>
  UNDER_WAY * (life.hasDeadline ? slowestStep / life.sites[id]!.step : 1)

/** Each yields what is wrong with a life that was played. */
const CHECKS: Record<string, (play: Play) => Iterable<string>> = {
  *ends(play) {
    for (const { site, message } of play.failures)
      if (!/disk is full|NaN|No peer could send/.test(message)) yield `${site} failed: ${message}`
    for (const id of sitesOf(play))
      if (endsTogether(play) && play.all('result', id).length === 0) yield `${id} has no result`
  },

  *'one model'(play) {
    const ended = sitesOf(play).filter(id => play.all('result', id).length > 0)
    for (const id of ended) {
      if (!play.models[id]!.every(Number.isFinite)) yield `${id} ends with NaN`
      if (!endsTogether(play)) continue
      if (!areEqual(play.models[id]!, play.models.a!)) yield `${id} ends with another model than a`
      const { notSharedWith } = play.all('result', id).at(-1)!
      for (const { peer } of notSharedWith) if (ended.includes(peer)) yield `${id} says that ${peer} has another model`
    }
  },

  *'saved work survives'(play) {
    if (!endsTogether(play) || has(play, 'rollback')) return
    const reported = play.givenUp.filter(({ site }) =>
      play.all('warning', site).some(({ reason }) => reason === 'work-given-up'),
    )
    const kept = [play.models.a!, ...reported.map(({ model }) => model)]
    const allowed = Object.keys(play.life.sites).reduce((sum, id) => sum + tolerance(play, id), 0)
    for (const { site, model, at } of play.resumed.filter(each => !play.gone.has(each.site))) {
      const lost = stepsOf(heldBy(play, model).filter(mark => !kept.some(each => holds(each, mark))))
      if (lost > allowed)
        yield `${lost} steps of the checkpoint from which ${site} resumed at ${at} s are lost in silence`
    }
    for (const { site, model, at } of reported) {
      const [own, taken] = [model, play.models.a!].map(each =>
        stepsOf(heldBy(play, each).filter(mark => mark.at <= at)),
      )
      if (own! > 1.25 * taken! + allowed) yield `${site} gave up ${own} steps for ${taken}`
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
    if (Math.max(...weights) > 1.6) yield `some steps count ${Math.max(...weights).toFixed(1)} times`
    const total = sitesOf(play)
      .map(id => median(weights.filter((_, i) => play.marks[i]!.site === id)))
      .reduce((sum, weight) => sum + weight, 0)
    if (isCalm(play) && Math.abs(total - 1) > 0.25) yield `the sites' weights add up to ${total.toFixed(2)}`
  },

  *'true report'(play) {
    if (isCalm(play))
      for (const { by, message } of play.all('warning').filter(({ message }) => !/disk is full|no space/.test(message)))
        yield `${by} warns without a fault: ${message}`
    if (!endsTogether(play)) return
    const held = heldBy(play, play.models.a!)
    const steps = (id: string): number => stepsOf(held.filter(({ site }) => site === id))
    const share = (id: string): number => steps(id) / tolerance(play, id)
    const most = Math.max(...Object.keys(play.life.sites).map(share))
    const isEven = !play.life.hasDeadline && !has(play, 'partition', 'firewall', 'cut')
    // The others have then trained without it, even if it made up its steps afterwards.
    const wasDropped = (id: string): boolean =>
      play.all('warning').some(({ reason, message }) => reason === 'site-dropped' && message.includes(`without ${id} `))
    for (const by of sitesOf(play))
      for (const { id, missing, steps: said } of play.all('report', by).at(-1)?.sites ?? []) {
        const allowed = 0.2 * steps(id) + tolerance(play, id) * play.life.faults.length
        if (Math.abs((said ?? 0) - steps(id)) > allowed)
          yield `${by} reports ${said} steps of ${id}, and holds ${steps(id)}`
        if (isEven && (missing ? share(id) === most && !wasDropped(id) : share(id) < 0.1 * most))
          yield `${by} calls ${id} ${missing ?? 'included'}, with ${steps(id)} steps in the model`
      }
  },

  *'all train again'(play) {
    if (play.all('state').some(({ state, at }) => state === 'lingering' && at < play.orderAt)) return
    const seconds = 15 + (play.life.algorithm === 'secure' ? 10 : 4) * play.slowestStep
    const trains = (id?: string): boolean =>
      play.all('step', id).some(({ at }) => at > play.orderAt - seconds && at < play.orderAt)
    const waitOf = (id: string) => play.all('waiting', id).findLast(({ at }) => at < play.orderAt)?.wait
    // Sites that never heard of a departure wait for LINGER, from when their lead is used up.
    if (
      sitesOf(play).some(
        id => waitOf(id)?.reason === 'away' && waitOf(id)!.sites.every(({ peer }) => play.gone.get(peer) === 'leave'),
      )
    )
      return
    for (const id of sitesOf(play))
      if (!trains(id) && !(waitOf(id)?.reason === 'behind' && trains()))
        yield `${id} stands still although the faults are over`
  },

  *'the step follows the model'(play) {
    if (!endsTogether(play) || play.life.hasDeadline || play.life.length < 5000) return
    // In a large run, the pace is passed on from site to site, and leads add up.
    const others = Object.keys(play.life.sites).length - 1
    const hops = others > 8 ? Math.log2(others) : 1
    // Between rounds, a fast site is a period ahead: once when sites compare, and again when the run ends.
    const inRound = play.life.algorithm === 'secure' ? 20 : 0
    const reached = (id: string): number => play.life.length * (play.checkpoints[id]?.progress?.stoppedAt ?? 0)
    for (const id of sitesOf(play))
      if (Math.abs(reached(id) - reached('a')) > hops * LEVEL + inRound)
        yield `${id} ends at step ${Math.round(reached(id))} of the run, and a at ${Math.round(reached('a'))}`
  },

  *'few downloads'(play) {
    // Each site that returns may bring a better model.
    const causes = play.life.faults.map(({ kind, sites }) =>
      ['kill', 'stop'].includes(kind) ? sites.length : Number(!['full-disk', 'leave', 'remove'].includes(kind)),
    )
    for (const id of sitesOf(play)) {
      const downloads = play.all('state', id).filter(({ state, detail }) => state === 'fetching' && !detail)
      const failed = play.failures.filter(({ site }) => site === id).length
      // The order to end may find only some all-reduce sites in a step. The others then fetch its result.
      const missesLast = play.life.algorithm === 'all-reduce' && downloads.some(({ at }) => at > play.orderAt)
      const count = downloads.length - Number(missesLast)
      if (count - failed > causes.reduce((sum, each) => sum + each, 1)) yield `${id} downloads the model ${count} times`
    }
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

/** The first finding of each check that fails. */
export const findingsOf = (play: Play): Record<string, string> =>
  Object.fromEntries(
    Object.entries(CHECKS).flatMap(([name, check]) => [...check(play)].slice(0, 1).map(text => [name, text])),
  )
