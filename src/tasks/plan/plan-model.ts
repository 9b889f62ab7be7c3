import type { PlanInit } from '../../experiment/plan/plan-forms.ts'
import { planWriting, type WritingPlan } from '../../experiment/plan/plan-writing.ts'
import { timeWriting } from '../../experiment/plan/time-writing.ts'
import { requireDivisible } from '../../pretrained/blocks/divisible-model.ts'
import { isGguf } from '../../pretrained/gguf/is-gguf.ts'
import { isModelFolder } from '../../pretrained/huggingface/model-folder.ts'
import { hubNameOf, portableName } from '../../pretrained/locate-model.ts'
import type { TaskContext } from '../context.ts'
import { formatBytes } from '../format.ts'
import { modelPath } from '../models/fetch-models.ts'
import { type DescribedPeers, plannedLinks, plannedPeers } from './described-peers.ts'

const WEIGHTS = 'int8'

/** Whether the argument of `murmur plan` names a pretrained model, and not a run. */
export async function isPretrained(argument: string): Promise<boolean> {
  // An argument that cannot be opened as a path, such as an invitation, which is too long, is no model folder.
  return (
    hubNameOf(argument) !== undefined || (await isGguf(argument)) || (await isModelFolder(argument).catch(() => false))
  )
}

export interface GenerationPlan {
  kind: 'generation'
  figures: WritingPlan & Pick<PlanInit, 'peers' | 'links'>
  model: string
  obstacle?: string
}

/** Estimates what generating with a model costs on one machine, and on two that share its layers. */
export async function planModel(
  context: TaskContext,
  path: string,
  options: DescribedPeers & { threads?: number },
): Promise<GenerationPlan> {
  const { output, signal } = context
  const model = await requireDivisible(await modelPath(context, path))
  output.line('Timing some layers of the model on this machine')
  const times = await timeWriting(model, WEIGHTS, options.threads ?? 1, signal)
  const [own, other] = plannedPeers({ ...options, peers: 2 }, undefined)
  const peers = [own!, other!] as const
  const links = plannedLinks(options, undefined)
  const plan = planWriting({ network: model.network, weights: WEIGHTS, times, peers, links })
  const planned = { kind: 'generation', figures: { peers, links, ...plan }, model: portableName(path) } as const
  if (plan.chosen !== null) return planned
  const least = formatBytes(Math.min(...plan.forms.map(({ memory }) => Math.max(...memory))))
  const obstacle = `Expected --memory of at least ${least}, which the smallest layout needs, got ${formatBytes(own!.memory)}`
  return { ...planned, obstacle }
}
