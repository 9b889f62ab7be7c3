import type { Runner } from '../command.ts'
import type { TaskContext } from '../task-context.ts'

/** Turns the Hub data sets among some paths into local ones. Only for paths that this machine's user gave. */
export async function fetchData(context: TaskContext, paths: readonly string[]): Promise<string[]> {
  const local = [...paths]
  for (const [i, path] of paths.entries()) {
    if (!path.startsWith('hf://')) continue
    const { downloadDataSet } = await import('../../pretrained/hub/download-data-set.ts')
    const { showFetching } = await import('../progress/fetching.ts')
    local[i] = await showFetching(context, init => downloadDataSet(path, init))
  }
  return local
}

/** Wraps a runner so that every command gets `--data` and `--validation` as local paths. */
export function withLocalData(runner: Runner): Runner {
  return run =>
    runner(async (...[context, options, ...args]: Parameters<typeof run>) => {
      const named = options as { data?: string[]; validation?: string[] }
      named.data &&= await fetchData(context, named.data)
      named.validation &&= await fetchData(context, named.validation)
      await run(context, options, ...args)
    })
}
