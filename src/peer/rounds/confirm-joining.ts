import { lineageOf } from '../../run/checkpoint/ancestors.ts'
import { readRound } from '../../run/checkpoint/stored-rounds.ts'
import { confirmExposure } from '../../run/own-data/confirm-exposure.ts'
import type { Answers } from '../../run/own-data/consent-gate.ts'
import type { DataRecord } from '../../run/own-data/data-record.ts'
import { detailsInFiles, modelsIn } from '../../run/own-data/find-exposed.ts'
import type { SiteData } from '../../run/own-data/site-data.ts'
import { runId } from '../../run/specification/run-id.ts'
import { reviewTerms, type Terms, type TermsInit } from './terms.ts'

interface JoiningInit extends Answers, Omit<TermsInit, 'isTrained'>, Pick<DataRecord, 'fingerprint'> {
  files: SiteData
}

/**
 * Gathers what a joiner would expose in the offered run, and asks what is open.
 * @returns a function that stores the answers
 * @throws MurmurError see `confirmExposure`, `detailsInFiles`, `readTerms`
 */
export async function confirmJoining(
  root: string,
  offered: Terms,
  init: JoiningInit,
  signal: AbortSignal,
): Promise<() => Promise<void>> {
  const { specification } = offered
  const present = await readRound(root)
  const goesOn = present && [runId(specification), ...lineageOf(specification)].includes(present.run)
  const inFiles = await detailsInFiles(specification.data, init.files, signal)
  const { ways, refuse } = await reviewTerms(root, offered, { ...init, isTrained: present?.checkpoint !== undefined })
  // Noting the refusal lets `murmur accept` answer too.
  if (ways.length > 0) await refuse()
  // Whether a joiner's model may go on into a public run is for its terms to say.
  const exposure = { audience: 'invited', inFiles, models: goesOn ? await modelsIn(root) : [], ways } as const
  return await confirmExposure(root, exposure, { ...init, isUnattended: init.isEnrolled })
}
