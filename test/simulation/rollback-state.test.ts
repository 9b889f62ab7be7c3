import test from 'ava'
import type { Clock } from '../../src/core/time/clock.ts'
import type { KeptSiteState } from '../../src/run/checkpoint/checkpoint-store.ts'
import type { Fault, Life } from '../lives/life.ts'
import { Play } from '../lives/play.ts'

/** Times are virtual seconds. */
interface Timing {
  /** How long a site's disk takes to make the folder of a candidate's state. */
  disk: number
  /** When site c pauses, and when it goes on. */
  pause?: [from: number, to: number]
}

/** The order comes between the copy of a candidate and its score, if the disk is slow. */
const ROLLBACK_AT = 46

/** Site c is still restoring its state when the next candidate is offered. */
const RESTORE_SECONDS: Record<string, number> = { a: 0.1, b: 0.1, c: 40 }

/**
 * Plays a run with one rollback. A site's local state is the number of rollbacks that it has followed. All models have
 * the same loss, so every candidate is saved as the best.
 */
async function play(algorithm: Life['algorithm'], { disk, pause }: Timing) {
  const sites = Object.fromEntries([...'abc'].map(id => [id, { step: 1, validates: true }]))
  const plan = { length: 100_000, hasDeadline: false, checkpointEvery: 10, hasSmallStore: false }
  // The run ends some time after its last fault, and must be long enough for further candidates.
  const faults: Fault[] = [{ kind: 'rollback', sites: 'a', at: ROLLBACK_AT, to: 300 }]
  const played = new Play({ seed: 0, algorithm, sites, faults, ...plan })
  const states: Record<string, number> = { a: 0, b: 0, c: 0 }
  const best: { site: string; rollbacks: number; state: number | undefined }[] = []
  for (const [site, machine] of Object.entries(played.machines)) {
    const [openTrainer, openDisk] = [machine.openTrainer.bind(machine), machine.openDisk.bind(machine)]
    let clock: Clock
    let scoredWith: number | undefined
    const siteState: KeptSiteState = {
      async prepareCandidate() {
        await clock.sleep(1000 * disk)
        return async () => {
          scoredWith = states[site]
        }
      },
      async restore() {
        await clock.sleep(1000 * RESTORE_SECONDS[site]!)
        states[site]!++
      },
      async dropCandidate() {},
      async reserve() {},
    }
    machine.openTrainer = (...args) => {
      const trainer = openTrainer(...args)
      const score = trainer.score!.bind(trainer)
      clock = args[0]
      // Like the built-in trainer, this one scores another site's candidate without waiting for a step.
      trainer.score = async (values, init, signal) => {
        if (init.captures) return { ...(await score(values, init, signal))!, loss: 1 }
        await init.whileHeld?.()
        return { step: 0, tokens: 1, loss: 1, metrics: {} }
      }
      return trainer
    }
    machine.openDisk = dead => {
      const opened = openDisk(dead)
      Object.assign(opened.checkpoints.kept!, { siteState }).writeBest = async ({ progress }, isFinal) => {
        if (!isFinal && !progress!.scored!.isStart)
          best.push({ site, rollbacks: progress!.modelVersion!.rollbacks, state: scoredWith })
      }
      const pauseReason = async () =>
        pause && played.now >= pause[0] && played.now < pause[1] ? 'on battery' : undefined
      return { ...opened, ...(site === 'c' && { pauseReason }) }
    }
  }
  await played.run()
  return { played, states, best }
}

for (const algorithm of ['pairwise', 'sparse', 'all-reduce'] as const) {
  test.serial(`${algorithm}: a best model is saved with its own local state, also around a rollback`, async t => {
    for (const disk of [0, 4]) {
      const { states, best } = await play(algorithm, { disk })
      t.deepEqual(states, { a: 1, b: 1, c: 1 })
      t.deepEqual(
        best.filter(({ rollbacks, state }) => rollbacks !== state),
        [],
        `a disk of ${disk} s`,
      )
      t.deepEqual(new Set(best.map(({ rollbacks }) => rollbacks)), new Set([0, 1]), `a disk of ${disk} s`)
    }
  })

  test.serial(`${algorithm}: a site that was paused during a rollback takes its local state back too`, async t => {
    const { played, states } = await play(algorithm, { disk: 0, pause: [30, 80] })
    t.true(played.all('state', 'c').some(({ state }) => state === 'paused'))
    t.deepEqual(states, { a: 1, b: 1, c: 1 })
    t.is(played.all('incident', 'c').filter(({ kind }) => kind === 'rollback').length, 1)
  })
}
