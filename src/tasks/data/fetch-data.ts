import type { TaskContext } from '../context.ts'

/** Turns the Hub data sets among some paths into local ones. Only for paths that this machine's user gave. */
export async function fetchData(context: TaskContext, paths: readonly string[]): Promise<string[]> {
  const local = [...paths]
  for (const [i, path] of paths.entries()) {
    if (!path.startsWith('hf://')) continue
    const { downloadDataSet } = await import('../../pretrained/hub/download-data-set.ts')
    const { showFetching } = await import('../show-progress.ts')
    local[i] = await showFetching(context, init => downloadDataSet(path, init))
  }
  return local
}
