import { setText } from '../../browser/element.ts'
import { bytes, count, loss, percent, quantity, whole } from '../../browser/format.ts'
import type { Totals } from '../api/state.ts'
import { cpuPerToken, energyPerToken } from './cost-words.ts'
import type { SwarmModel } from './swarm-model.ts'

type Figure = readonly [figure: string, note: string]

/** The row of figures. Each has its place in index.html by name. */
export function showVitals(root: ParentNode, model: SwarmModel): void {
  for (const [name, [figure, note]] of Object.entries(figures(model))) {
    setText(root.querySelector(`[data-figure="${name}"]`)!, figure)
    setText(root.querySelector(`[data-note="${name}"]`)!, note)
  }
}

function figures({ totals, run }: SwarmModel): Readonly<Record<string, Figure>> {
  const none: Figure = ['–', '']
  if (!totals) {
    const names = ['peers', 'step', 'loss', 'tokensPerSecond', 'consensusDistance', 'exchanges', 'staleness']
    return Object.fromEntries([...names, 'bytesPerToken', 'cost', 'trainingShare'].map(name => [name, none]))
  }
  const { exchanges, staleness } = totals
  const over = totals.live === 0 && totals.left > 0
  const trainedMs = (run?.lastActive ?? 0) - (run?.from ?? 0)
  const missing = [totals.lost > 0 && `${totals.lost} lost`, totals.left > 0 && !over && `${totals.left} left`]
  return {
    peers: [
      whole(over ? totals.left + totals.lost : totals.live),
      missing.filter(Boolean).join(', ') || (totals.live > 1 ? 'all live' : ''),
    ],
    step: [whole(totals.step), progressNote(totals)],
    loss: [
      loss(totals.loss),
      totals.validationLoss === null ? 'training' : `validation ${loss(totals.validationLoss)}`,
    ],
    tokensPerSecond:
      over && trainedMs > 0
        ? [count((1000 * totals.tokens) / trainedMs), `mean; ${count(totals.tokens)} in all`]
        : [count(totals.tokensPerSecond), `${count(totals.tokens)} so far`],
    consensusDistance:
      totals.consensusDistance === null ? none : [quantity(totals.consensusDistance), 'RMS per parameter'],
    exchanges: [
      exchanges.tried === 0 ? '–' : percent(exchanges.ok / exchanges.tried),
      exchanges.tried === 0 ? 'none yet' : `${count(exchanges.ok)} of ${count(exchanges.tried)} done`,
    ],
    staleness: exchanges.ok === 0 ? none : [quantity(staleness.p50), `median; p95 ${quantity(staleness.p95)}`],
    bytesPerToken: [quantity(totals.bytesPerToken), `${bytes(totals.bytesSent)} sent`],
    cost: [cpuPerToken(totals.cost), energyPerToken(totals.cost) ?? ''],
    trainingShare: totals.trainingShare === null ? none : [percent(totals.trainingShare), waitingNote(totals)],
  }
}

function waitingNote({ waitingShares: shares }: Totals): string {
  if (!shares || Math.max(shares.network, shares.sites) < 0.01) return 'of wall time'
  // There is room for one cause; a peer's card has both.
  return shares.network > shares.sites ? `${percent(shares.network)} network` : `${percent(shares.sites)} for sites`
}

function progressNote({ totalSteps, totalTokens, done }: Totals): string {
  if (totalTokens !== null) return `${percent(done ?? 0)} of ${count(totalTokens)} tokens`
  return totalSteps === null ? '' : `of ${whole(totalSteps)}`
}
