import { MurmurError } from '../../core/errors.ts'
import { planWriting, type WritingPlan } from '../../experiment/plan/plan-writing.ts'
import { timeWriting } from '../../experiment/plan/time-writing.ts'
import { requireDivisible } from '../../pretrained/blocks/divisible-model.ts'
import { isGguf } from '../../pretrained/gguf/is-gguf.ts'
import { isModelFolder } from '../../pretrained/huggingface/model-folder.ts'
import { hubNameOf, portableName } from '../../pretrained/locate-model.ts'
import { type CommandContext, commandName } from '../command.ts'
import { modelPath } from '../fetch-models.ts'
import { formatBytes, formatCount, formatRough } from '../format.ts'
import { table } from '../table.ts'
import { describePeers } from './describe-peers.ts'
import { type DescribedPeers, plannedLinks, plannedPeers } from './described-peers.ts'

const WEIGHTS = 'int8'

/** Whether the argument of `murmur plan` names a pretrained model, and not a run. */
export async function isPretrained(argument: string): Promise<boolean> {
  // An argument that cannot be opened as a path, such as an invitation, which is too long, is no model folder.
  return (
    hubNameOf(argument) !== undefined || (await isGguf(argument)) || (await isModelFolder(argument).catch(() => false))
  )
}

/**
 * Prints what generating with a model costs on one machine, and on two that share its layers.
 * @throws MurmurError `USAGE` if they lack the memory
 */
export async function planModel(
  context: CommandContext,
  path: string,
  options: DescribedPeers & { threads?: number },
): Promise<void> {
  const { output, signal } = context
  const model = await requireDivisible(await modelPath(context, path))
  output.line('Timing some layers of the model on this machine')
  const times = await timeWriting(model, WEIGHTS, options.threads ?? 1, signal)
  const [own, other] = plannedPeers({ ...options, peers: 2 }, undefined)
  const peers = [own!, other!] as const
  const links = plannedLinks(options, undefined)
  const plan = planWriting({ network: model.network, weights: WEIGHTS, times, peers, links })
  const text = () => [`${describePeers({ peers, links })}:`, ...planLines(plan, portableName(path))].join('\n')
  output.result({ peers, links, ...plan }, text)
  if (plan.chosen !== null) return
  const least = formatBytes(Math.min(...plan.forms.map(({ memory }) => Math.max(...memory))))
  const message = `Expected --memory of at least ${least}, which the smallest layout needs, got ${formatBytes(own!.memory)}`
  throw new MurmurError({ code: 'USAGE', message })
}

function planLines({ forms, chosen }: WritingPlan, model: string): string[] {
  const rows = forms.map(({ form, memory, fits, msPerToken, bytesPerToken }) => [
    form === chosen ? `${form} *` : form,
    `${memory.map(formatBytes).join(' and ')}${fits ? '' : ', too much'}`,
    formatRough(msPerToken),
    formatCount(bytesPerToken),
  ])
  const lines = table(['layout', 'memory', 'ms/token', 'bytes/token'], rows)
  return chosen === null ? lines : [...lines, `* recommended: ${adviceFor(chosen, model)}`]
}

function adviceFor(form: string, model: string): string {
  if (form === 'whole') return 'the whole model on one machine, as it fits'
  return `on the other machine \`${commandName()} lend ${model} --layers ${form.replace('layers: ', '')}\``
}
