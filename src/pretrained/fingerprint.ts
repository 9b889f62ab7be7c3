import { readdir, realpath, stat } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { storageError } from '../core/files/storage.ts'
import { splitPaths } from './gguf/split-gguf.ts'
import { NAMED_TEMPLATES } from './huggingface/folder-template.ts'

/**
 * Returns a JSON value that changes with the files of a model's folder or GGUF file, for use in a cache key. It
 * includes ctime, because `cp -p` and `rsync -a` can replace weights by others of the same size and mtime.
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function fingerprint(path: string): Promise<unknown> {
  try {
    const isFolder = (await stat(path)).isDirectory()
    const folder = isFolder ? path : dirname(path)
    // Few folders have further templates, so failing to list them means that there are none.
    const templates = await readdir(join(path, NAMED_TEMPLATES)).catch((): string[] => [])
    const names = isFolder
      ? [...(await readdir(path)), ...templates.map(name => `${NAMED_TEMPLATES}/${name}`)].filter(name =>
          /\.(json|jinja|safetensors)$/.test(name),
        )
      : splitPaths(basename(path))
    const files = names.toSorted().map(async name => {
      // A missing file is listed without its size. Whoever reads the model reports it.
      const stats = await stat(join(folder, name)).catch(() => undefined)
      return [name, stats?.size, stats?.mtimeMs, stats?.ctimeMs]
    })
    return [await realpath(folder), await Promise.all(files)]
  } catch (error) {
    throw storageError('read the model', path, error)
  }
}
