import { MurmurError } from '../../core/errors.ts'
import { expertName } from '../../core/model/shard-layout.ts'

/** What a user says to host every expert. */
export const ALL_EXPERTS = 'all'

/**
 * Resolves the names of the experts that a user asked for.
 * @param wanted names such as `expert-2`, or `all`
 * @param option the flag with which the user named them, for the message
 * @returns their indices, ascending
 * @throws MurmurError `USAGE` for one that the model does not have
 */
export function namedExperts(wanted: readonly string[], experts: number | undefined, option = '--host'): number[] {
  const names = Array.from({ length: experts ?? 0 }, (_, index) => expertName(index))
  const unknown = wanted.find(name => name !== ALL_EXPERTS && !names.includes(name))
  if (experts === undefined || unknown !== undefined) {
    const expected =
      experts === undefined ? 'to be left out, as the model has no experts' : `to name experts: ${names.join(', ')}`
    throw new MurmurError({
      code: 'USAGE',
      message: `Expected ${option} ${expected}, got ${unknown ?? wanted.join(' ')}`,
      details: { wanted, experts: names },
    })
  }
  return [...names.keys()].filter(index => wanted.includes(ALL_EXPERTS) || wanted.includes(names[index]!))
}
