import { messageOf } from '../../../core/errors.ts'

/** Why this machine cannot connect by ICE; undefined if it can. */
export async function iceProblem(): Promise<string | undefined> {
  try {
    await import('node-datachannel')
    return undefined
  } catch (error) {
    return messageOf(error).split('\n')[0]
  }
}
