/** Returns all the cores that the browser reports, since it knows nothing of other tabs and programs. */
export async function threadShare(): Promise<number> {
  return navigator.hardwareConcurrency
}
