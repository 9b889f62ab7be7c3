import { dirname, join } from 'node:path'
import { MurmurError } from '../../core/errors.ts'
import { isInRunDirectory, mayBeReceived, readRunSpecification, runPaths } from '../checkpoint/run-directory.ts'
import { storedRuns } from '../checkpoint/successor.ts'
import { refuseFormerPackage } from '../migrations/former-package.ts'
import { overridesForMaskedRun } from '../migrations/masked-run.ts'
import { bringsOwnData, dataFiles } from './data-files.ts'
import { withMasksOfFile } from './inherited-masks.ts'
import { withModelFile } from './model-file.ts'
import { droppedSettings, type Override, overridden } from './overrides.ts'
import { parseSpecification } from './parse.ts'
import { hasFrozenA } from './private-defaults.ts'
import { readYamlFile } from './read-yaml-file.ts'
import { withRuleFile } from './rule-file.ts'
import { MAXIMUM_BYTES, type RunSpecification } from './schema.ts'
import { isStoredYaml } from './stored-yaml.ts'
import { settingAt } from './unset-keys.ts'
import { YamlSource } from './yaml-source.ts'

export interface LoadSpecificationInit {
  /** Settings with priority over the file's. @default none */
  overrides?: readonly Override[]
  /** Where the user says the data is. Without it, a file in a run directory must not name any. */
  data?: readonly string[]
  /** The file of a model that is a module. @default where the specification says */
  model?: string
  /** The file of a custom averaging rule, which a specification in a run directory cannot name. */
  rule?: string | undefined
  /** Called with a warning about settings that an override discards. With `resumes`, a new run is refused instead. */
  onDropped?(message: string): void
  /**
   * Set by a command that resumes the run in its directory, by default the one below runs/. @default it begins a new
   * run
   */
  resumes?: {
    directory?: string | undefined
    /** Where the command puts a run instead of the default directory. */
    moved?: ((directory: string) => string) | undefined
    /** Whether the command has `--privacy`. */
    isPrivate?: boolean
  }
}

/**
 * Reads a specification's file, or fills in all defaults where there is none, and the hash of a model that is a module.
 * @returns the specification, its default run directory, and where its model's file is
 * @throws MurmurError `SPECIFICATION_INVALID`, `CORPUS_MISSING`, `MODEL_MISSING`, `MODEL_MISMATCH`, `USAGE` if the file cannot be read
 */
export async function loadSpecification(
  path: string | undefined,
  { overrides: given, data, model: modelPath, rule, resumes, onDropped }: LoadSpecificationInit = {},
): Promise<{ specification: RunSpecification; directory: string; model?: string; rule?: string }> {
  const text = path === undefined ? '' : await read(path)
  const overrides = resumes ? await overridesToResume(text, path, given, resumes) : given
  const isPrivate = resumes && (await hasPrivateDefaults(parseSpecification(text, { path, overrides, data }), resumes))
  // Lineage is dropped: this is another run than the one whose file this may be, and begins with other parameters.
  const { ancestors: _, origin, ...written } = parseSpecification(text, { path, overrides, data, isPrivate })
  if (onDropped && overrides) {
    const file = new YamlSource(text, path ?? 'run.yaml', MAXIMUM_BYTES).value()
    const dropped = droppedSettings(file, withMasksOfFile(file, overrides))
    if (dropped && resumes && !(await hasStoredChoice(written, dropped.chosen, resumes)))
      throw new MurmurError({ code: 'SPECIFICATION_INVALID', message: dropped.message })
    if (dropped) onDropped(dropped.message)
  }
  const { parent, round, ...fresh } = written
  const isSet = (name: string): boolean => overrides?.some(({ key }) => key === name) ?? false
  // By naming the parent, a new node of a cluster gets the id of the run that the others continue.
  const parsed = {
    ...fresh,
    ...(isSet('parent') && { parent }),
    ...(isSet('origin.attempt') && { origin: { attempt: origin?.attempt } }),
    ...(round && (!parent || isSet('round')) && { round }),
  }
  if (path !== undefined && data === undefined) await requireOwnPaths(path, parsed)
  const folder = path === undefined ? '.' : dirname(path)
  const { specification, model } = withModelFile(parsed, modelPath, folder)
  if (resumes && model && specification.model.kind === 'module' && !isStoredFile(text, path))
    await refuseFormerPackage(model, specification.model.sha256, () => runsToResume(specification.name, resumes))
  const ruleFolder = isSet('averaging.module') ? '.' : path !== undefined && isInRunDirectory(path) ? undefined : folder
  return { ...withRuleFile(specification, rule, ruleFolder), model, directory: defaultDirectory(specification.name) }
}

export function defaultDirectory(name: string): string {
  return join('runs', name.replaceAll(/[^\w.-]+/g, '-'))
}

const isStoredFile = (text: string, path = 'run.yaml'): boolean =>
  isStoredYaml(text, new YamlSource(text, path, MAXIMUM_BYTES).value())

/** Reads the runs in the directory that a command starts in. */
function runsToResume(
  name: string,
  { directory, moved = same => same }: NonNullable<LoadSpecificationInit['resumes']>,
): Promise<RunSpecification[]> {
  return storedRuns(directory ?? moved(defaultDirectory(name)))
}

/** Whether the directory holds a run with this kind, algorithm or policy. The command that began it must resume it. */
async function hasStoredChoice(
  run: RunSpecification,
  key: string,
  resumes: NonNullable<LoadSpecificationInit['resumes']>,
): Promise<boolean> {
  const stored = await runsToResume(run.name, resumes)
  return stored.some(each => settingAt(each, key) === settingAt(run, key))
}

/** Adds what a command needs to find the run that it once began. The default directory follows from the run's name. */
async function overridesToResume(
  text: string,
  path = 'run.yaml',
  overrides: readonly Override[] = [],
  { directory, moved = same => same }: NonNullable<LoadSpecificationInit['resumes']>,
): Promise<readonly Override[]> {
  const file = new YamlSource(text, path, MAXIMUM_BYTES).value()
  if (isStoredYaml(text, file)) return overrides
  const name = settingAt(overridden(file ?? {}, overrides), 'name') ?? parseSpecification('').name
  return await overridesForMaskedRun(directory ?? moved(defaultDirectory(String(name))), file, overrides)
}

/**
 * Whether the run gets the defaults for differential privacy. A run retains those that it began with, and so its id,
 * whether or not a later command has `--privacy`.
 */
async function hasPrivateDefaults(
  { name }: RunSpecification,
  { directory, moved = same => same, isPrivate = false }: NonNullable<LoadSpecificationInit['resumes']>,
): Promise<boolean> {
  // A directory that cannot be read is reported when the run is placed.
  const stored = await readRunSpecification(runPaths(directory ?? moved(defaultDirectory(name)))).catch(() => undefined)
  return stored ? hasFrozenA(stored.model) : isPrivate
}

/**
 * Refuses the data paths of a file in a run directory. It may come from another peer, which could name any file of this
 * machine.
 * @throws MurmurError `CORPUS_MISSING`
 */
async function requireOwnPaths(path: string, specification: RunSpecification): Promise<void> {
  const files = dataFiles(specification)
  if (files.length === 0 || bringsOwnData(specification) || !mayBeReceived(path)) return
  throw new MurmurError({
    code: 'CORPUS_MISSING',
    message: `${path} may come from another peer, so the files that it names are not read: pass yours with --data, or review it and start a copy of it in another folder`,
    details: { path },
  })
}

async function read(path: string): Promise<string> {
  try {
    return await readYamlFile(path, MAXIMUM_BYTES)
  } catch (cause) {
    if (cause instanceof MurmurError) throw cause
    const { code, message } = cause as NodeJS.ErrnoException
    throw new MurmurError({
      code: 'USAGE',
      message:
        code === 'ENOENT'
          ? `There is no file ${path}; \`murmur init ${path}\` creates one`
          : `Could not read ${path}: ${message}`,
      details: { path },
      cause,
    })
  }
}
