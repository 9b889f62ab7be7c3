import { decideOpening } from '../../src/run/opening/decide-opening.ts'
import { readDirectory, type StartRequest } from '../../src/run/opening/read-directory.ts'
import { writeOpening } from '../../src/run/opening/write-opening.ts'
import type { RunSpecification } from '../../src/run/specification/schema.ts'

/** Takes a directory through the three steps of opening a run, for a founder whose data has not changed. */
export async function placeRun(path: string, asked: RunSpecification, more: Partial<StartRequest> = {}) {
  const request: StartRequest = { asked, hasOtherPaths: false, sharedWith: 'nobody', ...more }
  const opening = decideOpening(await readDirectory(path, request), request)
  return { ...opening, continues: await writeOpening(opening, request) }
}
