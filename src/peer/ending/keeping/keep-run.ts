import { join } from 'node:path'
import { usage } from '../../../core/errors.ts'
import { type Telemetry, warn } from '../../../core/events/telemetry.ts'
import { random } from '../../../core/math/random.ts'
import { alignStored } from '../../../core/model/aligned-layout.ts'
import type { ParameterLayout } from '../../../core/model/layout.ts'
import { systemClock } from '../../../core/time/clock.ts'
import { copyLong, hashLong, type LongVector } from '../../../core/vectors/long-vector.ts'
import { Membership } from '../../../network/membership/membership.ts'
import type { Status } from '../../../network/membership/status.ts'
import type { PeerId, Transport } from '../../../network/transport.ts'
import { latestPaged, writeCheckpoint } from '../../../run/checkpoint/checkpoint.ts'
import type { RunPaths } from '../../../run/checkpoint/run-directory.ts'
import { scratchVector } from '../../../run/checkpoint/scratch-file.ts'
import type { ReportStore } from '../../../run/records/report-files.ts'
import { membershipOf } from '../../../run/specification/heartbeat-scope.ts'
import { canonicalSpecification, runId } from '../../../run/specification/run-id.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'
import { obstacleToWholeModel } from '../../../run/specification/sites.ts'
import { shareableReport } from '../../disclosure/disclosure.ts'
import { decodeTensorList, listPath } from '../../external/tensor-list.ts'
import { rulesOf } from '../../member/rules.ts'
import { serveFile } from '../../transfer/file-protocol.ts'
import { openRunModels } from '../../transfer/models/run-models.ts'
import { type HeldModel, Keeper } from './keeper.ts'
import { decodeLayout, obtainDescription } from './kept-layout.ts'

const LEAVE_MS = 300

interface KeepRunInit {
  specification: RunSpecification
  name: string
  paths: RunPaths
  transport: Transport
  telemetry: Telemetry
  reportStore: ReportStore
  introducer?: PeerId | undefined
  onStatus(peer: PeerId, status: Status): void
}

/** @throws MurmurError `USAGE` if the sites of this run do not end with one whole model */
export function requireKeepable(specification: RunSpecification): void {
  // A copy of one site's parameters is what secure aggregation hides.
  const obstacle = rulesOf(specification).isMasked ? 'secure aggregation' : obstacleToWholeModel(specification)
  if (obstacle) throw usage(`--no-train does not work with ${obstacle}`)
}

/** Runs a keeper in a run directory until the signal fires. @throws MurmurError `STATE_UNAVAILABLE`, `MODEL_MISSING`, `STORAGE_FAILED` */
export async function keepRun(init: KeepRunInit, signal: AbortSignal): Promise<void> {
  const { specification, name, paths, transport, telemetry, reportStore, introducer } = init
  const run = runId(specification)
  const candidates = (): PeerId[] => [...(introducer ? [introducer] : []), ...transport.connected()]
  const components = { ...init, run, candidates, clock: systemClock, random: random(transport.id) }
  const membership = new Membership(components, { run, ...membershipOf(specification) })
  membership.update({ state: 'serving', name, backend: 'none' })
  try {
    await membership.start(signal) // first, so that the sites of a short run wait for it
    await openRunModels(components, specification, signal)
    telemetry.record({ type: 'state', state: 'starting', detail: "asking for the run's tensors" })
    const path = join(paths.root, `layout-${run}.json`)
    const layout = decodeLayout(
      await obtainDescription(components, { file: 'layout', path, isValid: decodeLayout }, signal),
    )!
    if (['external', 'adapter'].includes(specification.model.kind)) {
      const path = listPath(paths.root, specification)
      const isValid = (content: Uint8Array): unknown => decodeTensorList(content, path)
      await serveFile(
        components,
        'tensors',
        await obtainDescription(components, { file: 'tensors', path, isValid }, signal),
      )
    }
    const store = async (model: HeldModel): Promise<void> => {
      await writeModel(init, layout, model)
      if (model.report) await reportStore.writeReport(model.report)
    }
    const scratch = (length: number): LongVector => scratchVector(paths.root, length)
    await new Keeper({ ...components, membership, layout, store, scratch }, await readModel(init, layout)).run(signal)
  } catch (error) {
    if (!signal.aborted) throw error
  } finally {
    await membership.stop(AbortSignal.timeout(LEAVE_MS)).catch(() => {}) // the others notice the silence
  }
}

async function writeModel(
  { specification, paths, telemetry }: KeepRunInit,
  { tensors }: ParameterLayout,
  { parameters, step, version }: HeldModel,
): Promise<void> {
  const began = systemClock.now()
  const run = { runId: runId(specification), specification: canonicalSpecification(specification) }
  const untrained = { optimizer: {}, optimizerAge: 0, tokens: 0, batches: random(run.runId).save() }
  const state = {
    ...run,
    ...untrained,
    tensors,
    parameters,
    step,
    progress: version && { sites: [], modelVersion: version },
  }
  const { problems, ...written } = await writeCheckpoint(paths.checkpoints, state, specification.checkpoint)
  for (const problem of problems) warn(telemetry, 'checkpoint-kept', problem)
  telemetry.record({ type: 'checkpoint', step, ...written, ms: systemClock.now() - began })
}

async function readModel(
  { specification, paths, reportStore: { report } }: KeepRunInit,
  layout: ParameterLayout,
): Promise<HeldModel | undefined> {
  const found = await latestPaged(paths.checkpoints, { runId: runId(specification), tensors: layout.tensors })
  if (!found) return undefined
  const parameters = scratchVector(paths.root, layout.length)
  await copyLong(parameters, alignStored(layout, found.state.parameters))
  const isFinal = report?.model === (await hashLong(parameters, systemClock))
  return {
    parameters,
    step: found.state.step,
    version: found.state.progress?.modelVersion,
    report: isFinal ? shareableReport(report) : undefined,
  }
}
