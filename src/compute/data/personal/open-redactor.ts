import type { Redaction } from './redaction.ts'
import type { Redactor } from './redactor.ts'

/** Each file of a folder is read with the same settings. */
const opened = new WeakMap<Redaction, Promise<Redactor>>()

/** Undefined where nothing is scanned, which then loads no patterns. @throws MurmurError see `readRules` */
export async function openRedactor(redaction: Redaction | undefined): Promise<Redactor | undefined> {
  if (!redaction) return undefined
  const redactor = opened.get(redaction) ?? import('./redactor.ts').then(({ Redactor }) => Redactor.open(redaction))
  opened.set(redaction, redactor)
  return await redactor
}
