import { expertsOf } from '../../compute/models/registry.ts'
import { commandName } from '../../core/command-name.ts'
import { MurmurError } from '../../core/errors.ts'
import { isPersonal, placeholdersText } from '../../core/events/personal-details.ts'
import type { Listening } from '../../peer/starting/setup/run-role.ts'
import { readPersonalDetails } from '../../run/own-data/details-record.ts'
import { divisionOf } from '../../run/specification/division.ts'
import type { ComputeOptions } from '../../tasks/options.ts'
import type { CommandContext } from '../terminal/context.ts'

/** If training ran on one of these backends, the check runs there too. Otherwise the CPU's decoder is faster. */
const ACCELERATED = ['pytorch', 'cuda', 'webgpu'] as const

/** Tells a site how many of its details the model completes. Its peer has closed by now, so nobody waits for this or hears of it. */
export async function checkAfterTraining(
  context: CommandContext,
  { directory, specification }: Listening,
  { backend, threads, memory }: Partial<Pick<ComputeOptions, 'threads' | 'memory'>> & { backend: string | undefined },
): Promise<void> {
  const { output, signal, interrupt } = context
  const record = await readPersonalDetails(directory)
  const inAnswers = record && placeholdersText(record)
  if (inAnswers) output.line(inAnswers)
  if (!Object.keys(record?.found ?? {}).some(isPersonal)) return
  const later = `To count the personal details that the model completes: ${commandName()} evaluate ${directory} --personal-details`
  // The check holds the whole model, which such a machine may not have room for.
  const mayNotFit = memory !== undefined || divisionOf(specification) || expertsOf(specification.model)
  if (signal.aborted || mayNotFit) return output.line(later)
  interrupt.describeStop('skipping the check for personal details')
  const { checkDetails, completedText } = await import('../../tasks/evaluate/check-details.ts')
  try {
    const options = { threads, backend: ACCELERATED.find(name => backend?.startsWith(name)) }
    output.line(completedText(await checkDetails(context, directory, { ...options, isFinal: true })))
  } catch (error) {
    if (!signal.aborted && !(error instanceof MurmurError)) throw error
    if (!signal.aborted) output.warn(`the model was not checked for personal details: ${(error as Error).message}`)
    output.line(later)
  }
}
