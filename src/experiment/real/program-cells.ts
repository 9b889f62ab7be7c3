import { setMaxListeners } from 'node:events'
import { open, readFile, rm } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { MurmurError, messageOf } from '../../core/errors.ts'
import { isLocked, lockHolder } from '../../core/files/file-lock.ts'
import { failedTo, makeDirectory } from '../../core/files/storage.ts'
import { random } from '../../core/math/random.ts'
import type { Clock } from '../../core/time/clock.ts'
import { createLinks, type Links } from '../../network/simulation/links.ts'
import { externalSpecification } from '../../peer/external/external-specification.ts'
import { runningPeer, runPaths } from '../../run/checkpoint/run-directory.ts'
import { parseEvent } from '../../run/records/read-events.ts'
import { slowestLink } from '../cells/cell-totals.ts'
import type { CellOutcome } from '../cells/outcome.ts'
import { type CellInit, type CellRunInit, type CellRunner, requirePossible } from '../cells/run-cell.ts'
import { MURMUR } from '../processes/child.ts'
import { freePort } from '../processes/free-port.ts'
import type { Life } from '../processes/lives.ts'
import type { Experiment, Settings } from '../specification/experiment.ts'
import { absoluteLinks } from '../specification/relative-links.ts'
import { programOutcome } from './program-outcome.ts'
import { type IsDown, RealChurn } from './real-churn.ts'
import type { SitePlace } from './site-place.ts'
import { runSite } from './site-process.ts'
import { orderIdentities, readStarts } from './site-starts.ts'
import { SlowLinks } from './slow-links.ts'
import { drawStepTimes, writeStepTimes } from './step-times.ts'
import { eventsOf } from './swarm-history.ts'

const MOST_SITES = 64
const POLL_MS = 500
/** Bytes at the end of an event log in which the latest step is looked for. */
const LOG_TAIL = 8192

/** Checks every arm before the first cell starts. @throws MurmurError `USAGE` */
export function requireProgram({ treatments, fidelity }: Experiment): void {
  const refuse = (message: string): never => {
    throw new MurmurError({ code: 'USAGE', message })
  }
  if (process.platform === 'win32') refuse('An experiment with a `command` needs Linux, macOS or WSL')
  if (fidelity) refuse('A `command` cannot be simulated: remove `fidelity`')
  for (const { arm, candidates } of treatments) {
    for (const settings of candidates) {
      try {
        if (settings.peers > MOST_SITES) refuse(`Expected at most ${MOST_SITES} \`peers\`, got ${settings.peers}`)
        if (settings.program?.settings.steps === undefined)
          refuse('Set `run.steps` to the steps that a site makes, over which its evaluations are spread')
        requirePossible(settings)
        externalSpecification({ tensors: [{ name: 'any', shape: [1] }] }, armSettings(settings, 1))
      } catch (error) {
        refuse(`${arm}: ${messageOf(error)}`)
      }
    }
  }
}

/** Runs cells of the user's own command, one process a site, over slowed links. */
export function programCells(clock: Clock): CellRunner {
  return {
    async run(settings, cell, init) {
      const begun = clock.now()
      const outcome = await runCell(clock, settings, cell, init)
      return { outcome, wallSeconds: (clock.now() - begun) / 1000 }
    },
    async close() {}, // `run` ends only after its processes
  }
}

async function runCell(clock: Clock, settings: Settings, cell: CellInit, init: CellRunInit): Promise<CellOutcome> {
  const directory = resolve(init.directory)
  const callers = join(directory, 'callers')
  await rm(directory, { recursive: true, force: true })
    .then(() => makeDirectory(callers))
    .catch(failedTo('prepare the run in', directory))
  const names = Array.from({ length: settings.peers }, (_, i) => `site-${i}`)
  // Relative links need the model's size, which the first site tells before any other connects.
  let parameters = 1
  const modelled = (): Links => createLinks(absoluteLinks(settings, parameters), names, random(cell.seed))
  const onSize = (size: number): void => {
    parameters = size
  }
  using links = new SlowLinks({ ...modelled(), bandwidth: site => modelled().bandwidth(site) }, port =>
    readFile(join(callers, String(port)), 'utf8'),
  )
  const ports = new Set<number>()
  const draws = random(`${directory} ${process.pid}`)
  while (ports.size < names.length) ports.add(await freePort(draws))
  const places = await Promise.all(
    [...ports].map(async (port, i): Promise<SitePlace> => {
      const name = names[i]!
      const addresses = { listen: [loopback(port)], announce: [loopback(await links.expose(name, port))] }
      return { name, directory: join(directory, name), ...addresses, waitFor: names.length, callers }
    }),
  )
  const directories = places.map(place => place.directory)
  await orderIdentities(directories)
  const stepTimes = await writeStepTimes(directory, drawStepTimes(settings, cell.seed))
  const { failure, isDown } = await runSites(clock, places, { settings, cell, stepTimes, onSize }, init)
  await rm(callers, { recursive: true, force: true })
  const { signal } = init
  signal.throwIfAborted()
  const logs = places.map(place => runPaths(place.directory).events)
  const outcome = await programOutcome({
    ...cell,
    logs,
    failure,
    isDown,
    signal,
    bandwidth: slowestLink(modelled(), names),
  })
  // A script that fails before it trains would do so in every cell.
  if (failure && !outcome.samples.at(-1)?.steps) throw new MurmurError({ code: 'TRAINER_FAILED', message: failure })
  return { ...outcome, ...(await readStarts(directories)) }
}

interface SitesInit {
  settings: Settings
  cell: CellInit
  /** Each site's file of step times, if steps are slowed. */
  stepTimes: readonly string[]
  onSize(parameters: number): void
}

/** Starts the first site, and the others once it invites them. The first failure ends them all. */
async function runSites(
  clock: Clock,
  places: readonly SitePlace[],
  { settings, cell, stepTimes, onSize }: SitesInit,
  { signal, onProgress }: CellRunInit,
): Promise<{ failure: string | undefined; isDown: IsDown }> {
  const failed = new AbortController()
  const over = AbortSignal.any([signal, failed.signal])
  setMaxListeners(0, over)
  const churn = new RealChurn(clock, settings, cell, over)
  let ended = 0
  const start = async (place: SitePlace, invitation?: string): Promise<void> => {
    const site = places.indexOf(place)
    const log = `${place.directory}.log`
    const why = await churn.live(site, async life => {
      const env = {
        ...environmentOf(settings, cell),
        MURMUR_SITE: String(site),
        MURMUR_INVITATION: invitation,
        MURMUR_EXPERIMENT: JSON.stringify({ ...place, ...(life.isRestart && { waitFor: 1 }), rule: settings.rule }),
        MURMUR_STEP_TIMES: stepTimes[site],
      }
      using _watch = settings.churn && watchLife(place, life, clock.date())
      const why = await runSite(settings.program!, { env, log, killed: life.killed }, over)
      if (life.killed.aborted) await killPeer(place)
      return why
    })
    const hasJoined = (await latestStep(place)) !== undefined
    if (why || !hasJoined)
      failed.abort(`${place.name} ${why ?? 'ended without calling murmur_mesh.start'} (see ${log})`)
    else if (sites.length < places.length) failed.abort(`${place.name} ended before its first step (see ${log})`)
    ended++
  }
  const [first, ...others] = places as [SitePlace, ...SitePlace[]]
  const sites = [start(first)]
  const deadline = clock.now() + 1000 * cell.timeLimit
  for (let step = 0; ended < sites.length; await clock.sleep(POLL_MS)) {
    if (clock.now() > deadline) failed.abort(`The time limit of ${cell.timeLimit} s has passed`)
    const invitation = sites.length < places.length && (await runningPeer(runPaths(first.directory)))
    const size = invitation && (await modelSize(first))
    if (invitation && size && !over.aborted) {
      onSize(size)
      sites.push(...others.map(place => start(place, invitation)))
    }
    step = (await latestStep(first))?.step || step
    onProgress(Math.min(1, step / settings.run.steps!))
  }
  return { failure: failed.signal.reason, isDown: churn.isDown }
}

/** Tells a life of its steps, of which a script leaves no other sign than its log. */
function watchLife(place: SitePlace, life: Life, begun: number): Disposable {
  return setInterval(async () => {
    if (((await latestStep(place))?.time ?? 0) >= begun) life.onStep()
  }, POLL_MS)
}

/** Kills the peer that a site's script has started in a process group of its own. In a crash, both would die. */
async function killPeer({ directory }: SitePlace): Promise<void> {
  const { lock } = runPaths(directory)
  // The id in the lock of an earlier life may be another process's by now.
  const pid = (await isLocked(lock)) && (await lockHolder(lock))
  try {
    if (pid) process.kill(pid, 'SIGKILL')
  } catch {
    // It has ended by itself.
  }
}

function environmentOf(settings: Settings, { seed, samples }: CellInit): NodeJS.ProcessEnv {
  const { peers, run, environment = {} } = settings
  return {
    // Sites that each take all cores would mostly measure their contention. The same in all arms, also for a site alone.
    OMP_NUM_THREADS: '1',
    ...process.env,
    ...Object.fromEntries(Object.entries(environment).map(([name, value]) => [name, String(value)])),
    // Not the copy in the Python package, which may be another version.
    MURMUR_COMMAND: JSON.stringify([process.execPath, MURMUR]),
    MURMUR_SITES: String(peers),
    MURMUR_SEED: String(seed),
    MURMUR_STEPS: String(run.steps),
    MURMUR_SETTINGS: JSON.stringify(armSettings(settings, samples)),
  }
}

/** Returns the settings of an arm's run. An arm that names no averaging gets the default, not the script's. */
function armSettings({ program, run, rule }: Settings, samples: number): Record<string, unknown> {
  const { steps: _, ...stated } = program!.settings
  const pinned = rule && { averaging: run.averaging }
  return { averaging: {}, evaluation: { every: Math.ceil(run.steps! / samples) }, ...stated, ...pinned }
}

/** Returns the number of parameters, or undefined until the site has logged it. */
async function modelSize({ directory }: SitePlace): Promise<number | undefined> {
  for await (const event of eventsOf(runPaths(directory).events)) if (event.type === 'trainer') return event.parameters
  return undefined
}

/** Returns a site's latest step: step 0 if the end of its log has none, and undefined if there is no log. */
async function latestStep({ directory }: SitePlace): Promise<{ step: number; time: number } | undefined> {
  // A site that is still starting has no log yet.
  await using file = await open(runPaths(directory).events).catch(() => undefined)
  if (!file) return undefined
  const position = Math.max(0, (await file.stat()).size - LOG_TAIL)
  const { buffer, bytesRead } = await file.read({ buffer: Buffer.alloc(LOG_TAIL), position })
  const events = buffer
    .toString('utf8', 0, bytesRead)
    .split('\n')
    .map(line => parseEvent(line))
  return events.findLast(event => event?.type === 'step') ?? { step: 0, time: 0 }
}

const loopback = (port: number): string => `/ip4/127.0.0.1/tcp/${port}`
