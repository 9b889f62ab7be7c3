import { readEditedFile } from '../../compute/data/files/read-edited-file.ts'
import { strangeness } from '../../compute/data/text-kind.ts'
import type { LargerModels } from '../../compute/generate/larger-models.ts'
import { storageError } from '../../core/storage.ts'
import { confidenceOf } from '../../pretrained/variants/confidence-of.ts'
import { readTextKind } from '../../pretrained/variants/text-kind-file.ts'
import type { Escalation } from '../../serve/escalation/escalation.ts'
import { Sureness } from '../../serve/escalation/sureness.ts'
import { PersonalData } from '../../serve/redaction/personal-data.ts'
import type { CommandContext } from '../command.ts'
import type { EscalationOptions } from '../escalation-options.ts'

/** @param path of the local model's file @throws MurmurError `CHECKPOINT_INVALID`, `STORAGE_FAILED`, also for a missing file of names */
export async function openEscalation(
  { output }: CommandContext,
  path: string,
  larger: LargerModels,
  { escalate: mode = 'auto', escalateShare: share = 0.2, redact, redactNames }: EscalationOptions,
): Promise<Escalation> {
  const curve = await confidenceOf(path)
  if (!curve && mode === 'auto' && share > 0) {
    output.warn(
      'This model has no confidence calibration, so a request is escalated only if it exceeds the context, fails or sets `escalate`. Run `murmur shrink` to calibrate the model',
    )
  }
  const personalData = redact || redactNames ? new PersonalData(await namesIn(redactNames)) : undefined
  const kind = curve && (await readTextKind(path))
  const strangenessOf = kind && ((question: string) => strangeness(question, kind))
  return { larger, mode, sureness: curve && new Sureness(curve, share, strangenessOf), personalData }
}

async function namesIn(path: string | undefined): Promise<string[]> {
  if (path === undefined) return []
  const text = await readEditedFile(path).catch((error: unknown) => {
    throw storageError('read the names', path, error)
  })
  return text
    .split('\n')
    .map(line => line.trim())
    .filter(line => line !== '')
}
