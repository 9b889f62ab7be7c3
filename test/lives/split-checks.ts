import { endsBy, isCalm } from './faults.ts'
import type { Check, Play } from './play.ts'
import { agesIn, layoutOf } from './shard-trainer.ts'

/** Seconds of a shard's training that may be lost with its host. */
const RECENT = 60

const stepsOn = ({ machines }: Play) =>
  Object.entries(machines)
    .flatMap(([site, { trained }]) => trained.map(step => ({ site, ...step })))
    .sort((a, b) => a.at - b.at)

/** The first host of the first part to end, which collects the others. */
const collectorOf = (play: Play): { by: string; at: number } =>
  play.all('result').find(({ by }) => play.machines[by]!.part === 0) ?? { by: 'a', at: Infinity }

/** The age of each shard in its run directory. */
function assembled(play: Play): Record<string, number> {
  const { by } = collectorOf(play)
  return { ...play.machines[by]!.collected, ...agesIn(layoutOf(play.life.split!, 0), play.checkpoints[by]!.parameters) }
}

/** A host that another has replaced may return when the run is over. */
function finishers(play: Play): string[] {
  const end = collectorOf(play).at
  return play.remaining.filter(id => !play.life.faults.some(({ sites, to }) => sites === id && to > end - 10))
}

/** For a model in stages or experts. */
export const SPLIT_CHECKS: Record<string, Check> = {
  *ends(play) {
    for (const { site, message } of play.failures) yield `${site} failed: ${message}`
    for (const id of finishers(play)) if (play.all('result', id).length === 0) yield `${id} has no result`
    const bound = endsBy(play.life, play.orderAt)
    for (const { by, at } of play.all('result')) if (at > bound) yield `${by} has not ended by ${Math.round(bound)} s`
    if (isCalm(play.life))
      for (const { by, message } of play.all('warning')) yield `${by} warns without a fault: ${message}`
  },

  *'no trained shard is lost'(play) {
    for (const [shard, steps] of Map.groupBy(stepsOn(play), step => step.shard)) {
      for (const [i, { site, at, age }] of steps.entries()) {
        const safe = steps.findLast(step => step.at < (steps[i - 1]?.at ?? 0) - RECENT)?.age ?? 0
        if (age < safe / 2)
          yield `${site} trains on ${shard} with ${age} steps at ${Math.round(at)} s, after it had ${safe}`
      }
      const [final = 0, most] = [assembled(play)[shard], Math.max(...steps.map(({ age }) => age))]
      if (final < 0.8 * most) yield `the result has ${final} steps of ${shard}, which had ${most}`
    }
  },

  *'every part makes its steps'(play) {
    const { length, split, sites } = play.life
    for (let part = 0; part < split!.count; part++) {
      const name = `${split!.kind}-${part}`
      const hosts = Object.values(sites).filter(
        site => site.hosts === part || (site.moves && split!.kind === 'stage'),
      ).length
      // Hosts average their part, and those of a stage share its micro-batches. A stage does not repeat what a crash has cost it.
      const lost = isCalm(play.life) && hosts === 1 ? 0 : RECENT
      // Under `sparse`, a host takes the others' updates off its unsent change, which here is all in one direction.
      const share = play.life.algorithm === 'sparse' && hosts > 1 ? 0.8 : 1
      const least = split!.kind === 'stage' ? (share * (length - lost)) / hosts : length - (hosts > 1 ? RECENT : 0)
      const age = assembled(play)[name] ?? 0
      if (age < least) yield `${name} has ${age} of ${length} steps`
    }
  },

  *'one model'(play) {
    const hashes = new Set(finishers(play).flatMap(id => play.all('result', id).at(-1)?.model ?? []))
    if (hashes.size > 1) yield `the sites name ${hashes.size} models`
  },
}
