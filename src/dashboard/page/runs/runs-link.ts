/** What the address of the page of runs carries: the runs that are compared, and the filter of the list. */
export interface RunsLink {
  /** The compared runs' ids, in the order of their colours. The list of runs is shown while there are none. */
  readonly compared: readonly string[]
  readonly filter: string
}

/** The most runs in a comparison: more colours could not be told apart. */
export const MAX_COMPARED = 8

const MAX_TEXT = 4096

/** Reads a URL's hash, and leaves out whatever is not understood. */
export function parseRunsLink(hash: string): RunsLink {
  const fields = new URLSearchParams(hash.replace(/^#/, ''))
  const compared = fields.getAll('compare').filter(id => id !== '' && id.length <= MAX_TEXT)
  return {
    compared: [...new Set(compared)].slice(0, MAX_COMPARED),
    filter: fields.get('filter')?.slice(0, MAX_TEXT) ?? '',
  }
}

export function formatRunsLink({ compared, filter }: RunsLink): string {
  const fields = new URLSearchParams(compared.map((id): [string, string] => ['compare', id]))
  if (filter !== '') fields.set('filter', filter)
  return `#${fields}`
}
