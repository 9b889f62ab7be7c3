import { explainLoadFailure, type LoadFailure } from './session.ts'

/** Why this machine cannot connect by ICE; undefined if it can. */
export async function iceProblem(): Promise<LoadFailure | undefined> {
  try {
    await import('node-datachannel')
    return undefined
  } catch (error) {
    return explainLoadFailure(error)
  }
}
