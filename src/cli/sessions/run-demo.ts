import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { MurmurError } from '../../core/errors.ts'
import { ALL_PEERS, type Recorded } from '../../core/events/telemetry.ts'
import { meanVector } from '../../core/vectors/vector.ts'
import { type PeerEnd, Swarm } from '../../experiment/processes/swarm.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import { sharedSpecification } from '../../run/own-data/shared-specification.ts'
import { type DemoComparison, demoComparisonText, writeDemoComparison } from '../../run/records/demo-comparison.ts'
import { advisesAgainstSplit } from '../../run/records/local-swarm.ts'
import { dataFiles } from '../../run/specification/data-files.ts'
import { runId } from '../../run/specification/run-id.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { storedYaml } from '../../run/specification/stored-yaml.ts'
import { measureSwarm, parametersOf, sampleTexts, trainLonePeer } from '../../tasks/demo/measure.ts'
import type { DashboardOption } from '../options/server-options.ts'
import { outcomeOf, outcomeText } from '../results/demo-outcome.ts'
import type { CommandContext } from '../terminal/context.ts'
import { openDashboard } from './side-servers.ts'

export interface DemoInit {
  specification: RunSpecification
  /** The absolute path of the model's file, if the model is a module. */
  model?: string
  /** The file of a custom averaging rule. */
  rule?: string | undefined
  /** See `SwarmInit`. */
  sites?: readonly string[]
  peers: number
  /** See `SwarmInit`. */
  parts?: readonly string[] | undefined
  /** Whether to also train one more peer alone. */
  compare: boolean
  dashboard: DashboardOption
  /** See `SwarmInit`. */
  web?: number
  /** A new and empty directory for the run. */
  directory: string
}

interface TrainedDemo {
  finished: PeerEnd[]
  /** The peers' parameters before the first step. */
  first: Float32Array[]
  /** The run's starting model. A late joiner begins with one that others have trained. */
  initial: Float32Array
  /** How often each peer published each of its shards through gossipsub. */
  publications: number[]
  /** The lone peer's parameters after its last step. */
  alone: Float32Array | undefined
  wallSeconds: number
  /** Shows the scores on the open dashboard, and stores them for replays. */
  recordComparison(scores: Omit<DemoComparison, 'model'>): Promise<void>
}

/** Whether an event says that its peer has published parameters through gossipsub. */
function isPublication(event: Recorded, { averaging }: RunSpecification): boolean {
  if (averaging.algorithm !== 'fragments' || event.type !== 'exchange') return false
  return event.role === 'responder' && event.partner === ALL_PEERS && event.outcome === 'ok'
}

/** Trains the demo's swarm. @param resources hold the dashboard open until they are disposed of */
export async function trainDemo(
  context: CommandContext,
  init: DemoInit,
  resources: AsyncDisposableStack,
): Promise<TrainedDemo> {
  const { output, interrupt, clock } = context
  const failure = new AbortController()
  const signal = AbortSignal.any([context.signal, failure.signal])
  const { specification, model, directory, compare } = init
  const run = runId(await sharedSpecification(specification))
  const specificationPath = join(directory, 'run.yaml')
  // JSON is YAML.
  await writeFile(specificationPath, storedYaml(specification))
  interrupt.describeStop('waiting for the peers to finish their exchanges and write checkpoints')
  const lone = compare ? ', and one more that trains alone' : ''
  output.line(
    `Starting a bootstrap node and ${init.peers} peers on 127.0.0.1${lone}: run ${run}, directory ${directory}`,
  )
  if (specification.averaging.algorithm === 'fragments') output.line('The peers average through gossipsub')

  const shown = { name: directory, directory, run, specification }
  const dashboard = await openDashboard(context, init.dashboard, shown, resources)
  if (dashboard) dashboard.source.hasBootstrapNode = true
  const showComparison = (text: string | undefined) => {
    if (dashboard) dashboard.source.comparison = text
  }
  if (compare) showComparison('The comparison with the peer that trained alone follows when both are evaluated.')
  let haveMet = false
  const starts = new Map<string, { step: number; parameters: Promise<Float32Array> }>()
  const published = new Map<string, number>()
  const view = await output.peerProgress({ shape: 'swarm', specification })
  const swarmInit = {
    directory,
    specificationPath,
    run,
    model,
    rule: init.rule,
    data: dataFiles(specification),
    sites: init.sites,
    peers: init.peers,
    parts: init.parts,
    web: init.web,
    partitions: specification.data.partitions,
  }
  const swarm = new Swarm(
    {
      clock,
      sink: {
        write(event) {
          if (advisesAgainstSplit(event, specification)) return
          if (isPublication(event, specification)) published.set(event.by, (published.get(event.by) ?? 0) + 1)
          if (!haveMet && event.type === 'membership' && event.live === init.peers) {
            haveMet = true
            output.line(`All ${init.peers} peers have joined through the bootstrap node`)
          }
          view.write(event)
          dashboard?.source.write(event)
        },
      },
      onPage: url => {
        if (dashboard) dashboard.source.joinUrl = url
        if (output.json) output.result({ type: 'page', url }, () => '')
        output.line(`Join with a browser of this machine: ${url}`)
      },
      onFailure: (name, why) => {
        // With a base, the others would wait half an hour for a peer that never starts.
        // For the host of a part, they may wait for ever.
        const isNeeded = init.parts || (specification.base && !starts.has(name))
        if (!isNeeded) return output.warn(`${name} ${why}; the other peers continue`)
        failure.abort(new MurmurError({ code: 'TRAINER_FAILED', message: `${name} ${why}` }))
      },
      // Read now, because later checkpoints replace it.
      onFirstCheckpoint: (name, { path, step }) => {
        const reading = parametersOf(path)
        reading.catch(() => {}) // reported at the end, when the parameters are needed
        starts.set(name, { step, parameters: reading })
      },
    },
    swarmInit,
  )
  const begin = clock.now()
  const trainingAlone = compare ? trainLonePeer(swarmInit, specification, signal) : undefined
  trainingAlone?.catch(() => {}) // the swarm's failure comes first
  const ends = await swarm.run(signal).finally(() => view.stop())
  const wallSeconds = (clock.now() - begin) / 1000
  signal.throwIfAborted()

  const finished = ends.filter(({ ok, name }) => ok && starts.has(name))
  if (finished.length === 0) {
    throw new MurmurError({ code: 'TRAINER_FAILED', message: `None of the ${init.peers} peers finished` })
  }
  const alone = await trainingAlone
  if (!alone) showComparison(undefined)
  if (compare && !alone) output.warn('the peer that trained alone did not finish')
  const first = await Promise.all(finished.map(({ name }) => starts.get(name)!.parameters))
  const earliest = [...starts.values()].reduce((least, start) => (start.step < least.step ? start : least))
  const initial = await earliest.parameters
  const publications = finished.map(({ summary }) => (published.get(summary!.peer) ?? 0) / summary!.shards.length)
  const recordComparison: TrainedDemo['recordComparison'] = async scores => {
    showComparison(demoComparisonText(scores))
    for (const peer of finished)
      await writeDemoComparison(peer.directory, { ...scores, model: peer.summary?.report?.model ?? null })
  }
  return { finished, first, initial, publications, alone, wallSeconds, recordComparison }
}

/** Runs `murmur demo`: trains a local swarm, then evaluates its averaged model and prints the results. */
export async function runDemo(context: CommandContext, init: DemoInit): Promise<void> {
  const { output, signal } = context
  const { specification, model } = init
  await using resources = new AsyncDisposableStack()
  const { finished, initial, publications, alone, wallSeconds, recordComparison } = await trainDemo(
    context,
    init,
    resources,
  )
  output.line('Evaluating the averaged model ...')
  const checkpoints = finished.map(peer => runPaths(peer.directory).checkpoints)
  const last = await Promise.all(checkpoints.map(parametersOf))
  const moments = [[initial], last, ...(alone ? [[alone]] : [])]
  const [start, end, lonely] = await measureSwarm(
    { specification, model, directory: finished[0]!.directory },
    moments,
    signal,
  )
  if (lonely) await recordComparison({ measure: 'validation loss', swarm: end!.averaged, alone: lonely.averaged })
  const outcome = outcomeOf(
    finished.flatMap(({ summary }) => summary ?? []),
    {
      ...{ parameters: last[0]!.length, wallSeconds, start: start!, end: end!, alone: lonely, publications },
      samples: await sampleTexts(checkpoints[0]!, { averaged: meanVector(last), alone }, model, signal),
    },
  )
  output.result(outcome, () => outcomeText(outcome, init, output.columns))
}
