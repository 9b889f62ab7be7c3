import { strangeness } from '../../compute/data/documents/text-kind.ts'
import { openRedactor } from '../../compute/data/personal/open-redactor.ts'
import type { LargerModels } from '../../compute/generate/larger-models.ts'
import { confidenceOf } from '../../pretrained/variants/confidence-of.ts'
import { readTextKind } from '../../pretrained/variants/text-kind-file.ts'
import type { Escalation } from '../../serve/escalation/escalation.ts'
import { Sureness } from '../../serve/escalation/sureness.ts'
import { redactionOf } from '../../tasks/options.ts'
import type { EscalationOptions } from '../options/answering-options.ts'
import type { CommandContext } from '../terminal/context.ts'

/**
 * Prepares the passing of hard requests to larger remote models, with the local model's confidence calibration and the
 * redaction of personal details.
 * @param path the local model's file
 * @throws MurmurError `CHECKPOINT_INVALID`, `STORAGE_FAILED`, also for a missing file of names
 */
export async function openEscalation(
  { output }: CommandContext,
  path: string,
  larger: LargerModels,
  { escalate: mode = 'auto', escalateShare: share = 0.2, ...redaction }: EscalationOptions,
): Promise<Escalation> {
  const curve = await confidenceOf(path)
  if (!curve && mode === 'auto' && share > 0) {
    output.warn(
      'This model has no confidence calibration, so a request is escalated only if it exceeds the context, fails or sets `escalate`. Run `murmur shrink` to calibrate the model',
    )
  }
  const personalData = (await openRedactor(await redactionOf(redaction)))?.detector
  const kind = curve && (await readTextKind(path))
  const strangenessOf = kind && ((question: string) => strangeness(question, kind))
  return { larger, mode, sureness: curve && new Sureness(curve, share, strangenessOf), personalData }
}
