import type { Plan, PlanInit } from '../../experiment/plan/plan-forms.ts'
import { formatBytes, formatCount, formatPercent } from '../format.ts'
import { table } from '../table.ts'
import { describePeers } from './describe-peers.ts'

/** Formats a plan for the terminal: the layouts as a table, the choice with its reason, and the notes. */
export function planText(
  { forms, chosen, reason, notes }: Plan,
  { peers, links }: Pick<PlanInit, 'peers' | 'links'>,
): string {
  const rows = forms.map(({ form, fits, tokensPerSecond, bytesPerToken, bubble, ...each }) => [
    form === chosen ? `${form} *` : form,
    `${formatBytes(each.memory)}${fits ? '' : ', too much'}`,
    formatCount(tokensPerSecond),
    formatCount(bytesPerToken),
    formatPercent(bubble),
  ])
  return [
    `${describePeers({ peers, links })}:`,
    ...table(['layout', 'memory per peer', 'tokens/s', 'bytes/token', 'idle'], rows),
    ...(chosen === null ? [] : [`* recommended: ${adviceFor(chosen)}`, `  ${reason}`]),
    ...notes,
  ].join('\n')
}

function adviceFor(form: string): string {
  if (form === 'whole') return 'a full replica on every peer, which is the default'
  return `${form.startsWith('experts') ? `model: {${form}}` : form} in run.yaml`
}
