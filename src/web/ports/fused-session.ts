/** In browsers a run copies its inputs and outputs, so each cut of a graph would cost more than a loop saves. */
export async function openFusedSession(): Promise<undefined> {
  return undefined
}
