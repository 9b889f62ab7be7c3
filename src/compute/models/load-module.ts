import { realpathSync } from 'node:fs'
import { registerHooks } from 'node:module'
import { isAbsolute, relative, resolve, sep } from 'node:path'
import { pathToFileURL } from 'node:url'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { MurmurError, messageOf } from '../../core/errors.ts'
import { MOST_BYTES, readSmallFileSync } from '../../core/files/read-small-file.ts'
import { FORMER_PACKAGE } from '../../run/migrations/model-file.ts'
import { moduleError } from './module-error.ts'

export type ModuleExports = Readonly<Record<string, unknown>>

/** The file of a run's model or averaging rule. */
export interface ModuleFile {
  /** The file's absolute path. */
  path: string
  /** The hash in the run's specification, in hexadecimal; empty if it is not known yet. */
  sha256: string
  /** What the file defines. It is used in messages, and is also the flag that names the file. @default 'model' */
  kind?: 'model' | 'rule'
}

/**
 * Returns the absolute path of the file that a specification names. The specification is untrusted input, so the file
 * is refused if links lead out of the folder or into a `node_modules`.
 * @param module the file's path relative to `folder`
 * @throws MurmurError `MODEL_MISSING` if there is no such file in the folder
 */
export function locateModule(module: string, folder: string): string {
  const path = resolve(folder, module)
  const [root, real] = [realPath(folder, path), realPath(path, path)]
  const parts = relative(root, real).split(sep)
  if (parts[0] === '..' || isAbsolute(parts.join(sep)) || parts.some(part => /^node_modules$/i.test(part))) {
    throw missing(path, `it is ${real}, elsewhere than below ${root}`)
  }
  return path
}

/**
 * Checks a model's file against the run's hash, and returns its SHA-256.
 * @throws MurmurError `MODEL_MISSING` if it cannot be read, `MODEL_MISMATCH` if it is not the run's
 */
export function verifyModule({ path, sha256, kind = 'model' }: ModuleFile): string {
  const content = readModule(path, kind)
  const found = sha256Of(content)
  if (sha256 === '' || sha256 === found) return found
  const [ending] = Object.entries({ LF: '\n', CRLF: '\r\n' }).flatMap(([name, end]) =>
    sha256Of(new TextDecoder().decode(content).replaceAll(/\r?\n/g, end)) === sha256 ? name : [],
  )
  const remedy = ending && `save it with ${ending} line endings, and without a byte order mark`
  throw new MurmurError({
    code: 'MODEL_MISMATCH',
    message: `The ${kind} file ${path} differs from the run's: ${remedy ?? `expected SHA-256 ${sha256}, got ${found}`}`,
    details: { path, expected: sha256, found },
  })
}

/**
 * Imports a model's file after verifying it. The file always receives this program's own TensorFlow.js and
 * `murmur-mesh`, because two copies of tfjs-core cannot share tensors.
 * @throws MurmurError `MODEL_MISSING`, `MODEL_MISMATCH`, `MODEL_INVALID` if it cannot be loaded
 */
export async function importModule(file: ModuleFile): Promise<ModuleExports> {
  const sha256 = verifyModule(file)
  const url = pathToFileURL(file.path)
  url.searchParams.set('sha256', sha256) // Node.js caches modules by URL, so a changed file needs another one
  const hooks = registerHooks({
    resolve: (specifier, context, next) =>
      context.parentURL === url.href
        ? next(
            ownCopy(specifier, file),
            ownPackage.test(specifier) ? { ...context, parentURL: import.meta.url } : context,
          )
        : next(specifier, context),
  })
  try {
    return (await import(url.href)) as ModuleExports
  } catch (error) {
    if (error instanceof MurmurError) throw error
    throw moduleError(file.path, `it cannot be loaded: ${messageOf(error)}${placeOf(error)}`, error, file.kind)
  } finally {
    hooks.deregister()
  }
}

/** Returns a hint at where a syntax error is. Node gives its line only for TypeScript. */
function placeOf(error: unknown): string {
  if (!(error instanceof SyntaxError)) return ''
  const line = /^.*:(\d+)\n/.exec(error.stack ?? '')?.[1]
  return line ? ` (line ${line})` : ' (`node --check` shows the line)'
}

const ownPackage = new RegExp(`^@tensorflow/|^(murmur-mesh|${FORMER_PACKAGE})$`)

/** Returns the specifier to resolve in place of one in the model's file, and refuses imports of other local files. */
function ownCopy(specifier: string, { path, kind = 'model' }: ModuleFile): string {
  if (specifier.startsWith('.') || specifier.startsWith('file:') || isAbsolute(specifier)) {
    throw moduleError(
      path,
      `it imports ${specifier}: a ${kind} must be a single file, because peers compare only its SHA-256`,
      undefined,
      kind,
    )
  }
  const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js'
  if (specifier === '@tensorflow/tfjs') return `./tfjs.${extension}`
  return ['murmur-mesh', FORMER_PACKAGE].includes(specifier) ? `../../index.${extension}` : specifier
}

function readModule(path: string, kind: string): Buffer {
  try {
    return readSmallFileSync(path, MOST_BYTES.long)
  } catch (cause) {
    throw missing(path, (cause as Error).message, cause, kind)
  }
}

/** Returns the path without links, in the spelling of the file system. */
function realPath(path: string, module: string): string {
  try {
    return realpathSync.native(path)
  } catch (cause) {
    throw missing(module, (cause as Error).message, cause)
  }
}

function missing(path: string, problem: string, cause?: unknown, kind = 'model'): MurmurError {
  return new MurmurError({
    code: 'MODEL_MISSING',
    message: `The ${kind} file ${path} is missing (${problem}): a joiner can copy it from the peer that started the run, and pass its path with --${kind}`,
    details: { path },
    cause,
  })
}
