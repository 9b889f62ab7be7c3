import type { Redaction } from './redaction.ts'
import type { Redactor } from './redactor.ts'

/** Caches redactors, because each file of a folder is read with the same settings. */
const opened = new WeakMap<Redaction, Promise<Redactor>>()

/**
 * Opens a site's redactor. Where nothing is scanned it returns undefined, and loads no patterns. @throws MurmurError
 * see `readRules`
 */
export async function openRedactor(redaction: Redaction | undefined): Promise<Redactor | undefined> {
  if (!redaction) return undefined
  const redactor = opened.get(redaction) ?? import('./redactor.ts').then(({ Redactor }) => Redactor.open(redaction))
  opened.set(redaction, redactor)
  return await redactor
}
