import { rm } from 'node:fs/promises'
import type { Command } from 'commander'
import { listSome } from '../../compute/data/files/invalid-data.ts'
import { failedTo } from '../../core/files/storage.ts'
import { trainerFolders } from '../../run/model/trainer-folders.ts'
import { formatBytes } from '../../tasks/format.ts'
import type { CommandContext } from '../terminal/context.ts'
import { table } from '../terminal/table.ts'
import { addCommand, type Runner } from './command.ts'

export function addCache(program: Command, run: Runner): void {
  addCommand(program, {
    name: 'cache',
    summary: 'List or remove cached copies of your data',
    description:
      'Commands that read your text keep its tokens in a cache, from which the text can be read back. A removed copy is made again when it is needed. Your own files, models and run directories are never touched.',
    examples: [
      ['murmur cache', 'List all copies'],
      ['murmur cache support.jsonl --remove', 'Remove those of one file, and those whose source is unknown'],
    ],
  })
    .argument('[paths...]', 'Files, folders and globs, which need not exist any more (default: all data)')
    .option('--remove', 'Remove the cached copies instead of listing them')
    .action(run(cache))
}

async function cache(
  { output }: CommandContext,
  { remove = false }: { remove?: boolean },
  paths: string[],
): Promise<void> {
  const { cachedCopies } = await import('../../compute/data/tokens/cached-copies.ts')
  const directory = trainerFolders().cache
  const copies = await cachedCopies(directory, paths)
  for (const { path } of remove ? copies : []) await rm(path, { force: true }).catch(failedTo('remove', path))
  const rows = copies.map(({ sources, bytes, lastUsed }) => [
    sources ? listSome(sources, 2) : 'unknown',
    formatBytes(bytes),
    lastUsed.slice(0, 10),
  ])
  const total = `${remove ? 'Removed' : 'Found'} ${copies.length} ${copies.length === 1 ? 'copy' : 'copies'} in ${directory}`
  output.result({ directory, copies, removed: remove }, () =>
    [...(rows.length > 0 ? table(['copy of', 'size', 'last used'], rows) : []), total].join('\n'),
  )
}
