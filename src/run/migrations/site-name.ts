import { existsSync } from 'node:fs'
import { runPaths } from '../checkpoint/run-directory.ts'
import { readEvents } from '../records/read-events.ts'

/** Returns the site's name in its last session, from the event log. Release 0.6.0 stored `--name` nowhere else. */
export async function lastName(directory: string): Promise<string | undefined> {
  const { events } = runPaths(directory)
  let name: string | undefined
  for await (const event of existsSync(events) ? readEvents(events) : []) if (event.type === 'peer') name = event.name
  return name
}
