import { existsSync } from 'node:fs'
import { join, relative, resolve, sep } from 'node:path'
import { MurmurError } from '../../core/errors.ts'
import { ROUNDS, runPaths } from '../checkpoint/run-directory.ts'
import { currentRound, storedRounds } from '../checkpoint/stored-rounds.ts'
import { readEvents } from '../records/read-events.ts'
import { beginsWithText } from '../../peer/starting/setup/first-state.ts'

// Decides what `--weights` means for a directory that holds a model, which goes on from its own series of runs.

/** Returns the folder of the stored round that a path lies in, if it does. */
export function storedRoundAt(root: string, path: string): string | undefined {
  const [first, name] = relative(resolve(root), resolve(path)).split(sep)
  return first === ROUNDS && name ? join(resolve(root), ROUNDS, name) : undefined
}

/** Returns the folder of the current round in `path`, if that is a copy of this run directory. */
export async function copiedRoundAt(root: string, path: string): Promise<string | undefined> {
  const kept = existsSync(runPaths(path).specification) ? await storedRounds(root) : []
  const copy = kept.length > 0 && (await currentRound(path))
  if (!copy) return undefined
  // A branch may have the id of the run that it began from, but never its model.
  const same = kept.filter(({ run }) => run === copy.run)
  const isCopy =
    same.length > 0
      ? same.some(({ model }) => model === copy.model)
      : kept.at(-1)!.specification.ancestors?.includes(copy.run)
  return isCopy ? copy.directory : undefined
}

/**
 * Refuses `--weights` from outside the run, which a later round would ignore. The weights that the first round began
 * with pass: a repeated command still names them, and must not discard the rounds since.
 * @throws MurmurError `USAGE`
 */
export async function requireFirstWeights(root: string, path: string | undefined): Promise<void> {
  if (path === undefined) return
  const kept = await storedRounds(root)
  // Once the first round is deleted its weights cannot be told from others, and the peer warns that it ignores them.
  if (kept[0]?.round !== 1) return
  for (const { directory } of kept) {
    const { events } = runPaths(directory)
    for await (const event of existsSync(events) ? readEvents(events) : [])
      if (event.type === 'state' && event.detail === beginsWithText(path)) return
  }
  const message = `A later round starts from a model of its own run, and ${path} is none: give --weights a folder below ${join(root, ROUNDS)} or a copy of that run directory, leave it out, or start a new run in another --directory`
  throw new MurmurError({ code: 'USAGE', message, details: { path } })
}

/**
 * Refuses `--weights` that a stored run would ignore, if its events show that it began otherwise. First weights that
 * are no longer in their place may have moved to this one.
 * @throws MurmurError `USAGE`
 */
export async function requireSameWeights(root: string, path: string | undefined): Promise<void> {
  const { events } = runPaths(root)
  if (path === undefined || !existsSync(events)) return
  const prefix = beginsWithText('')
  let hasModel = false
  for await (const event of readEvents(events)) {
    hasModel ||= event.type === 'checkpoint'
    if (event.type !== 'state') continue
    // The beginning may lie in another directory, or be lost in a compacted log.
    if (!hasModel && (event.resumed || 'merged' in event)) return
    const first = event.detail?.startsWith(prefix) && event.detail.slice(prefix.length)
    if (first && (resolve(first) === resolve(path) || !existsSync(first))) return
  }
  if (!hasModel) return
  const message = `The run in ${root} did not begin with ${path}: leave out --weights to go on with it, or start from these weights in another --directory`
  throw new MurmurError({ code: 'USAGE', message, details: { path } })
}
