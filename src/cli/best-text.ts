import { join } from 'node:path'
import { lacksBestText } from '../run/checkpoint/delivered-model.ts'
import { bestModelText } from '../run/records/best-scores.ts'
import type { PeerSummary } from '../run/records/summary.ts'
import type { RunSpecification } from '../run/specification/schema.ts'

/** Says which model the commands will take from the directory, where best/ has a lower loss than the final one. */
export function bestText(
  { best, report }: PeerSummary,
  { model }: RunSpecification,
  directory: string,
): string | undefined {
  const folder = join(directory, 'best')
  if (report?.bestModel && !best?.isUsed) return lacksBestText(folder)
  if (!best) return undefined
  const users = model.kind === 'external' ? 'the loop and murmur_mesh.load' : 'serve, export, generate and evaluate'
  const found = bestModelText(best, folder)
  return best.isUsed
    ? `${found}, so ${users} use it; for the final model, pass ${join(directory, 'checkpoints')}`
    : `${found}; ${users} use the final model unless you pass that folder`
}
