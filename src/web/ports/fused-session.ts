/** Fuses nothing: in browsers a run copies its inputs and outputs, so each cut would cost more than a loop saves. */
export async function openFusedSession(): Promise<undefined> {
  return undefined
}
