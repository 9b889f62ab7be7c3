import { hostname } from 'node:os'
import type { TaskContext } from './context.ts'

/** Returns the directory in which a run goes on, for commands that watch or steer it, and says if that is another. */
export async function continuedDirectory({ output }: Pick<TaskContext, 'output'>, path: string): Promise<string> {
  const { latestDirectory } = await import('../run/checkpoint/continued-run.ts')
  const latest = await latestDirectory(path)
  if (latest !== path) output.warn(`Using ${latest}, which continues the run in ${path}`)
  return latest
}

/** Appends the host's name to a default directory, because the nodes of one command often share a file system. */
export const directoryOfHost = (directory: string): string => `${directory}-${hostname()}`
