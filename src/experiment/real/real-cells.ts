import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { expertsOf } from '../../compute/models/registry.ts'
import { MurmurError } from '../../core/errors.ts'
import type { Clock } from '../../core/time/clock.ts'
import { listCheckpoints } from '../../run/checkpoint/checkpoint.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import { dataFiles } from '../../run/specification/data-files.ts'
import { runId } from '../../run/specification/run-id.ts'
import { type CellOutcome, failedOutcome } from '../cells/outcome.ts'
import { type CellInit, type CellRunInit, type CellRunner, requirePossible } from '../cells/run-cell.ts'
import { workOf } from '../duration.ts'
import { Swarm } from '../processes/swarm.ts'
import type { Experiment, Settings } from '../specification/experiment.ts'
import { LONGEST_TIMER_MS, RealChurn } from './real-churn.ts'
import { realOutcome } from './real-outcome.ts'
import { writeRealRun } from './real-run.ts'

/** Limit of processes on one machine. */
const MOST_PEERS = 64

/**
 * Checks, before the first cell starts, that every cell can run with real processes.
 * @throws MurmurError `USAGE` for settings that only the simulator supports
 */
export function requireReal({ treatments, fidelity }: Pick<Experiment, 'treatments' | 'fidelity'>): void {
  for (const { arm, candidates } of treatments) {
    for (const { mixing, churn, faults, attack, privacy, fedavg, peers, run } of candidates) {
      const refuse = (message: string): never => {
        throw new MurmurError({ code: 'USAGE', message: `${arm}: ${message}`, details: { arm } })
      }
      if (mixing) refuse('an arm with `mixing` runs in virtual time only; remove --real, or skip this arm')
      if (fedavg) refuse('the server of `fedavg` exists in virtual time only; remove --real, or skip this arm')
      if (attack) refuse('real processes do not support `attack`; remove it, or --real')
      if (churn && fidelity) refuse('`fidelity` replays speeds and links, but no failures; remove `churn`')
      if (faults) refuse('`faults` happen in virtual time only; use murmur chaos for real processes')
      if (privacy) refuse('private training is compared in virtual time only; remove --real')
      if (expertsOf(run.model) !== undefined) refuse('experts are compared in virtual time only; remove --real')
      if (run.tokens !== undefined && fidelity)
        refuse('`fidelity` replays each peer’s `steps`: set them in place of `run.tokens`')
      if (peers > MOST_PEERS) refuse(`Expected at most ${MOST_PEERS} \`peers\` with --real, got ${peers}`)
    }
  }
}

/** Runs cells with real processes on the loopback interface, one swarm at a time. */
export function realCells(clock: Clock): CellRunner {
  return new RealCells(clock)
}

class RealCells implements CellRunner {
  readonly #clock: Clock
  #running: Promise<unknown> | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  async run(
    settings: Settings,
    cell: CellInit,
    init: CellRunInit,
  ): Promise<{ outcome: CellOutcome; wallSeconds: number }> {
    try {
      requirePossible(settings)
    } catch (error) {
      return { outcome: failedOutcome(error), wallSeconds: 0 }
    }
    const running = this.#run(settings, cell, init)
    this.#running = running
    return await running
  }

  async close(): Promise<void> {
    await this.#running?.catch(() => {}) // `run` has reported it
  }

  async #run(
    settings: Settings,
    cell: CellInit,
    { signal, directory, onProgress }: CellRunInit,
  ): Promise<{ outcome: CellOutcome; wallSeconds: number }> {
    const begun = this.#clock.now()
    const { specification, specificationPath, stepTimes } = await writeRealRun(directory, settings, cell)
    const { peers } = settings
    // A failed peer ends the cell, and with it the other peers.
    const over = new AbortController()
    const failures: string[] = []
    const ending = AbortSignal.any([signal, over.signal])
    const churn = new RealChurn(this.#clock, settings, cell, ending)
    let steps = 0
    const swarm = new Swarm(
      {
        clock: this.#clock,
        lives: churn,
        sink: {
          write: ({ type }) => {
            if (type === 'step') onProgress(Math.min(1, ++steps / workOf(settings)))
          },
        },
        onFailure: (name, why) => {
          failures.push(`${name} ${why}`)
          over.abort()
        },
      },
      {
        directory,
        specificationPath,
        run: runId(specification),
        peers,
        finalMean: false, // the last sample is of the peers' own parameters, as in virtual time
        rule: settings.rule,
        companions: stepTimes.map(slowStepsOf),
        data: dataFiles(specification),
        partitions: specification.data.partitions,
        ...(settings.links.kind === 'regions' && { regions: settings.links.regions }),
      },
    )
    this.#clock.sleep(Math.min(LONGEST_TIMER_MS, cell.timeLimit * 1000), over.signal).then(
      () => {
        failures.push(`The time limit of ${cell.timeLimit} s has passed`)
        over.abort()
      },
      () => {}, // the cell ended first
    )
    const ends = await swarm.run(ending).finally(() => over.abort())
    signal.throwIfAborted()
    if (steps === 0)
      throw new MurmurError({ code: 'TRAINER_FAILED', message: failures[0] ?? 'No peer completed a step' })
    const directories = ends.map(end => end.directory)
    const { scoring, test } = settings
    const outcome = await realOutcome({
      ...cell,
      scoring,
      test,
      specification,
      directories,
      isDown: churn.isDown,
      failure: failures[0],
      signal,
    })
    for (const path of directories) await removeOldCheckpoints(runPaths(path).checkpoints)
    return { outcome, wallSeconds: (this.#clock.now() - begun) / 1000 }
  }
}

/** Checkpoints are removed once measured, except the newest one, from which users can generate or resume. */
async function removeOldCheckpoints(folder: string): Promise<void> {
  const [, ...older] = await listCheckpoints(folder)
  for (const { name } of older) await rm(join(folder, name), { force: true })
}

/** Returns the module that slows a peer down to the step times in this file. */
function slowStepsOf(path: string): URL {
  const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js'
  return new URL(`./slow-steps.${extension}?${new URLSearchParams({ times: path })}`, import.meta.url)
}
