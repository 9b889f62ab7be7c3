import { chmodSync, existsSync, globSync, statSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { makeDirectory } from './storage.ts'

/** The mode bit of a folder in which all accounts have files, such as /tmp. */
const STICKY = 0o1000

/** Takes a folder's permissions away from all accounts but its owner. */
export function closeToOthers(folder: string): void {
  try {
    const { mode } = statSync(folder)
    if (!(mode & STICKY)) chmodSync(folder, mode & 0o7700)
  } catch {
    // Some file systems have no modes, and the folder of another account is for that account to close.
  }
}

// A run directory holds keys, invitations and a model. So other accounts may not read it, and it is never data.

/** An empty file, the first of a run directory. It also says that the directory has been closed to other accounts. */
export const RUN_MARK = '.murmur-run'

/**
 * Makes a folder a run directory, and creates it if need be. It is closed to other accounts only once, so that its
 * owner can open it again, as for a server under another account.
 */
export async function makeRunFolder(path: string): Promise<void> {
  await makeDirectory(path)
  if (existsSync(join(path, RUN_MARK))) return
  closeToOthers(path)
  await writeFile(join(path, RUN_MARK), '').catch(() => {}) // whoever writes the run's files reports the cause
}

/**
 * Whether a folder is a run directory. Earlier rounds and some copies lack the mark. They are known by several of their
 * files, since a user's own folder may well have a run.yaml, an events.jsonl or checkpoints.
 */
export function isRunFolder(path: string): boolean {
  const has = (name: string): boolean => existsSync(join(path, name))
  if (has(RUN_MARK)) return true
  if (has('identity.key')) return ['checkpoints', 'events.jsonl', 'enrolment.json'].some(has)
  if (!has('run.yaml')) return false
  if (has('events.jsonl') && ['checkpoints', 'peer-1'].some(has)) return true
  return globSync('checkpoints/checkpoint-*.safetensors', { cwd: path }).length > 0
}

const RUN_ENTRIES = [
  /^(checkpoints|best|rollback|rounds|own-model|refused-mean|parts|copies|outer|compare|tensorboard)$/,
  /^(\..*|left-.*|lock(-stay)?|run\.yaml|router\.bin|report\.html|.*\.(key|lock|pt|safetensors|tmp))$/,
  /^(invitations|members|models|addresses|partition)\.txt$/,
  /^(events|audit)([.-][0-9a-f]+)?\.jsonl$/,
  /^(adopted|announcement|baseline|earlier-sites|enrolled|enrolment|model-sources|own-data|personal-details)\.json$/,
  /^(layout|privacy|report|request|revoked|service|site|tensors|terms|tokenizer)(-[0-9a-f]+)?\.json$/,
]

/** Whether murmur writes a file or folder of this name into a run directory, where a user may have files too. */
export const isRunEntry = (name: string): boolean => RUN_ENTRIES.some(pattern => pattern.test(name))
