import { Router } from '../../compute/data/routing/router.ts'
import { openTokenizer } from '../../compute/data/tokenizers/open-tokenizer.ts'
import { expertsOf } from '../../compute/models/registry.ts'
import { copyTensors, tensorValues } from '../../compute/replica/named-tensors.ts'
import { MurmurError } from '../../core/errors.ts'
import { layoutParameters, type ParameterLayout, type Shard } from '../../core/model/layout.ts'
import { expertName, expertsIn, isExpert, layoutHosted, layoutPath } from '../../core/model/shard-layout.ts'
import { sharedFloats } from '../../core/vectors/parameters.ts'
import { ALL_EXPERTS, namedExperts } from '../specification/named-experts.ts'
import { collectedShards } from './collected-shards.ts'
import { type FetchShards, openShardsFor, swarmAt, wholeModel } from './complete-model.ts'
import type { OpenedCheckpoint } from './open-checkpoint.ts'

/** Which expert of a checkpoint to use, and where the experts are that it lacks. */
export interface ExpertChoice {
  /**
   * The expert's name, such as `expert-2`, or false to leave out a site's pinned expert. @default the site's, or the
   * one that the router chooses for the prompt
   */
  expert?: string | boolean
  /** A text of the kind that the expert is for. */
  prompt?: string
  /** Where missing experts are: other peers' run directories or checkpoints, or an invitation to the running swarm. */
  from?: readonly string[]
}

/** `fetchShards` reaches a swarm, for when `from` names an invitation. */
interface Components {
  fetchShards: FetchShards
}

/**
 * Chooses one expert of a checkpoint, and returns it with the shared layers as the checkpoint of a model without
 * experts. Other checkpoints stay as they are.
 * @throws MurmurError `USAGE` if nothing chooses an expert, or if the checkpoint lacks it and `from` is missing;
 * whatever `fetchShards` throws
 */
export async function onePath(
  components: Components,
  opened: OpenedCheckpoint,
  choice: ExpertChoice,
  signal: AbortSignal,
): Promise<OpenedCheckpoint> {
  const { specification } = opened
  const { model, shards } = specification
  if (model.kind !== 'gpt' || expertsOf(model) === undefined) {
    if (typeof choice.expert === 'string') namedExperts([choice.expert], undefined, '--expert') // says that there are none
    return opened
  }
  const name = expertName(await chosenExpert(opened, choice))
  const { state } = await withExperts(components, opened, [name], choice.from, signal)
  const { experts: _, route: __, router: ___, ...dense } = model
  const layout = layoutParameters((await wholeModel(opened)).parameters, shards)
  const parameters = sharedFloats(layout.length)
  const sources = tensorValues({ tensors: state.tensors, values: state.parameters })
  for (const { name: tensor, expert, offset } of layout.tensors) {
    parameters.set(sources.get(expert ? `${name}.${tensor}` : tensor)!, offset)
  }
  return {
    ...opened,
    specification: { ...specification, model: dense },
    state: { ...state, tensors: layout.tensors, hosts: undefined, parameters },
  }
}

/**
 * Returns a checkpoint with the named experts. Those that it lacks come from other peers' checkpoints or a swarm.
 * @param names such as `expert-2`. @default those that it has or collected, or all if `from` names any place
 * @throws MurmurError see `onePath`
 */
export async function withExperts(
  { fetchShards }: Components,
  opened: OpenedCheckpoint,
  names: readonly string[] | undefined,
  from: readonly string[] = [],
  signal: AbortSignal,
): Promise<OpenedCheckpoint & { hosted: readonly number[]; absent: string[] }> {
  const { state, specification } = opened
  const held = heldExperts(opened)
  const collected = await collectedShards(opened)
  const available = from.length === 0 ? [...held, ...collected.keys()] : [ALL_EXPERTS]
  const hosted = namedExperts(names ?? available, expertsOf(specification.model))
  const layout = layoutHosted(layoutPath((await wholeModel(opened)).parameters, specification.shards), hosted)
  const whole = { tensors: layout.tensors, values: sharedFloats(layout.length) }
  copyTensors({ tensors: state.tensors, values: state.parameters }, whole)
  let missing: readonly Shard[] = layout.shards.filter(({ name }) => isExpert(name) && !held.includes(name))
  for (const place of [...from, ...missing.flatMap(({ name }) => collected.get(name) ?? [])]) {
    if (missing.length === 0) break
    missing = await complete({ fetchShards, opened, layout, missing, into: whole.values }, place, signal)
  }
  if (missing.length > 0) throw lacking(opened, missing, held)
  const absent = namedExperts([ALL_EXPERTS], expertsOf(specification.model))
    .filter(index => !hosted.includes(index))
    .map(expertName)
  return { ...opened, hosted, absent, state: { ...state, tensors: layout.tensors, parameters: whole.values } }
}

interface Incomplete extends Components {
  opened: OpenedCheckpoint
  layout: ParameterLayout
  missing: readonly Shard[]
  into: Float32Array
}

/** Takes missing experts from a checkpoint on this machine or from a swarm. @returns those that are still missing */
async function complete(
  { fetchShards, opened, layout, missing, into }: Incomplete,
  place: string,
  signal: AbortSignal,
): Promise<readonly Shard[]> {
  const swarm = swarmAt(place, opened)
  if (swarm) {
    await fetchShards(swarm, { run: opened.state.runId, layout: { ...layout, shards: missing }, into }, signal)
    return []
  }
  const other = await openShardsFor(opened, place)
  if (!other) return missing
  const found = missing.filter(({ name }) => heldExperts(other).includes(name))
  const wanted = layout.tensors.filter(({ shard }) => found.some(({ name }) => name === shard))
  const source = tensorValues({ tensors: other.state.tensors, values: other.state.parameters })
  for (const { name, offset } of wanted) into.set(source.get(name)!, offset)
  return missing.filter(shard => !found.includes(shard))
}

const heldExperts = ({ state }: OpenedCheckpoint): string[] => expertsIn(state.tensors)

async function chosenExpert(opened: OpenedCheckpoint, { expert, prompt }: ExpertChoice): Promise<number> {
  const { state, tokenizer: config, specification } = opened
  if (typeof expert === 'string') return namedExperts([expert], expertsOf(specification.model), '--expert')[0]!
  if (prompt === undefined || !state.router) {
    const held = heldExperts(opened).join(', ')
    const message = `Expected --expert, as this model has several; the checkpoint holds ${held}`
    throw new MurmurError({ code: 'USAGE', message, details: { path: opened.path, needs: 'expert' } })
  }
  const tokenizer = await openTokenizer(config ?? { kind: 'bytes' }, process.cwd())
  return new Router(state.router, tokenizer).route(tokenizer.encode(prompt))
}

function lacking({ path }: OpenedCheckpoint, missing: readonly Shard[], held: readonly string[]): MurmurError {
  const names = missing.map(({ name }) => name).join(', ')
  return new MurmurError({
    code: 'USAGE',
    message: `${path} holds ${held.join(', ')} and not ${names}, which this needs: pass --from with another peer's run directory or invitation, or --expert`,
    details: { path, missing: names, held },
  })
}
