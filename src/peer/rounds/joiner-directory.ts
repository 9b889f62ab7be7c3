import { existsSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import type { Invitation } from '../../run/access/invitation.ts'
import { lineageOf } from '../../run/checkpoint/ancestors.ts'
import { readRunSpecification, runPaths } from '../../run/checkpoint/run-directory.ts'
import { runId } from '../../run/specification/run-id.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { readEnrolment } from './enrolment.ts'

const shortName = (id: string): string => `joined-${id.slice(0, 6)}`

/** Matches the start of a default name, which is a short name or a whole id. A host's name may follow. */
const DEFAULT_NAME = /^(?:joined-[0-9a-f]{6}|[0-9a-f]{32})/

/**
 * Returns the directory of a joiner that names none, such as `runs/joined-5f0c2a`. The invitation's whole id is the
 * name if another run has taken the short one, and a directory with the whole id is always resumed.
 * @param moved turns a default directory into this node's own
 */
export async function defaultJoinerDirectory(
  { run, address }: Pick<Invitation, 'run' | 'address'>,
  moved: (directory: string) => string = directory => directory,
): Promise<string> {
  const named = (name: string): string => moved(join('runs', name))
  if (run === undefined) return named(`joined-${address.slice(-12)}`)
  const [short, whole] = [named(shortName(run)), named(run)]
  if (existsSync(whole)) return whole
  const namesakes = (await idsIn(short)).filter(id => shortName(id) === shortName(run))
  return namesakes.length === 0 || namesakes.includes(run) ? short : whole
}

/** Returns the ids that a directory may be named after: those of its run, of the runs before it and of its enrolment. */
async function idsIn(directory: string): Promise<string[]> {
  const specification = await specificationIn(directory)
  // A damaged enrolment is reported when the directory is opened.
  const enrolment = await readEnrolment(runPaths(directory)).catch(() => undefined)
  const runs = specification ? [runId(specification), ...lineageOf(specification)] : []
  return enrolment ? [enrolment.group, ...runs] : runs
}

/** Returns a directory's run. A damaged one counts as none here, and is reported if the directory is opened. */
const specificationIn = (directory: string): Promise<RunSpecification | undefined> =>
  readRunSpecification(runPaths(directory)).catch(() => undefined)

/**
 * Finds a joiner's directory from an earlier round. The default directory is named after the run that it first joined,
 * but each round has another id.
 * @param fetchRun fetches the run's specification; called only if other such directories exist
 * @returns the directory beside `path` that holds this run or one that led to it; else `path`
 */
export async function joinerDirectory(
  path: string,
  run: string | undefined,
  fetchRun: () => Promise<RunSpecification>,
): Promise<string> {
  const [own] = DEFAULT_NAME.exec(basename(path)) ?? []
  if (!run || (own !== run && own !== shortName(run)) || existsSync(path)) return path
  const host = basename(path).slice(own.length)
  const held = new Map<string, string>()
  // A folder that is missing or cannot be read holds no run to continue.
  for (const name of await readdir(dirname(path)).catch(() => [])) {
    if (!DEFAULT_NAME.test(name) || name.replace(DEFAULT_NAME, '') !== host) continue
    const other = join(dirname(path), name)
    const specification = await specificationIn(other)
    if (specification) held.set(runId(specification), other)
  }
  const wanted = held.has(run) || held.size === 0 ? [run] : lineageOf(await fetchRun())
  return wanted.map(id => held.get(id)).find(Boolean) ?? path
}
