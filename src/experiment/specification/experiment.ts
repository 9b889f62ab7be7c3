import { dirname, resolve } from 'node:path'
import type * as z from 'zod'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { MurmurError, usage } from '../../core/errors.ts'
import { expandHome } from '../../core/files/home-directory.ts'
import { merged } from '../../core/settings/merge.ts'
import { type Problem, problemsIn, wrongValue } from '../../core/settings/problems.ts'
import type { computeTimeSchema } from '../../network/simulation/compute-time.ts'
import type { linksSchema } from '../../network/simulation/links.ts'
import { withImpliedAlgorithm } from '../../run/specification/implied-kinds.ts'
import { type Override, overridden, overrideError } from '../../run/specification/overrides.ts'
import { withRuleFile } from '../../run/specification/rule-file.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { settingAt } from '../../run/specification/unset-keys.ts'
import { YamlSource } from '../../run/specification/yaml-source.ts'
import { isColumn } from '../report/csv.ts'
import { costToTarget, LOSS, measuredScore, OTHER_MEASURES, plainScore, sitesOf } from '../score.ts'
import { ALL_EVALUATED } from '../simulation/sample-swarm.ts'
import { type Recording, readRecording, recordingOf } from '../trace/recording.ts'
import { besideRunError, divideOverrides } from './cell-overrides.ts'
import { checkGraph } from './check-graph.ts'
import { checkRun } from './check-run.ts'
import {
  type Changes,
  type ExperimentDefinition,
  experimentSchema,
  MAXIMUM_BYTES,
  settingsSchema,
} from './experiment-schema.ts'
import { checkFedAvg } from './fedavg-settings.ts'
import { candidatesOf, combinations, type Layer, placeOf, topLevel } from './layers.ts'
import { checkPeerNames, withPeerNames } from './peer-names.ts'
import { type ReadTarget, readTarget } from './read-target.ts'
import type { RelativeLinks } from './relative-links.ts'
import { type ScoringSize, sharedScoringSize } from './scoring-size.ts'

/** A cell's settings, with all defaults and with the contents of recorded runs. */
export interface Settings extends Omit<z.output<typeof settingsSchema>, 'run' | 'compute' | 'links' | 'test'> {
  run: RunSpecification
  test?: readonly string[] | undefined
  /** The size of the validation set, which is the same in all cells on this kind of data. */
  scoring?: ScoringSize
  compute: z.output<typeof computeTimeSchema>
  links: z.output<typeof linksSchema> | RelativeLinks
  /** Whether the experiment states `compute`, which real processes follow only then. */
  slowsSteps?: true
  /** Whether every sample of a large swarm scores all sites, because the measure is about them. */
  scoresAllSites?: true
  program?: Program
  /** Where the file of `averaging.module` is. `run` has its hash. */
  rule?: string
}

/** The user's own training script. */
export interface Program {
  command: string
  folder: string
  /** The settings of `run` that the experiment states, without the built-in trainer's defaults. */
  settings: Readonly<Record<string, unknown>>
}

/** The recorded run for a path in the experiment. @throws MurmurError if it cannot be used */
type FindRecording = (path: string) => Recording

/** An arm under one set of conditions. Its cells differ in their seeds. */
export interface Treatment {
  arm: string
  conditions: Readonly<Record<string, string>>
  /** The settings for each candidate of the arm. Without tuning there is only one. */
  candidates: readonly Settings[]
  /** The changes of each candidate, as written. */
  changes: readonly Changes[]
}

export interface Experiment extends Omit<ExperimentDefinition, 'seeds' | 'arms' | 'conditions' | 'target'>, ReadTarget {
  baseline: string
  seeds: readonly number[]
  arms: readonly string[]
  treatments: readonly Treatment[]
  /** The treatments of arms that are not to run. The report includes their cells that finished earlier. */
  others?: readonly Treatment[]
  /** The seeds that are not to run, whose earlier cells the report includes too. */
  otherSeeds?: readonly number[]
  /** The experiment's YAML, as it was written. */
  text: string
  /** The settings of its `set`, and then those given beside it. */
  overrides: readonly Override[]
  /** The absolute path of the folder for the `command`, data and recorded runs. Undefined if no file or command needs one. */
  folder?: string | undefined
  /** The folder of the experiment's file, which the paths of rules start from. */
  ruleFolder: string
}

interface ParseExperimentInit {
  /** Finds the recorded runs that the experiment names. @default there are none */
  recordings?: FindRecording
  /** Settings of the run or beside it, with priority over those of every arm. @default none */
  overrides?: readonly Override[]
  /** The folder of the experiment's file. @default that of `path` */
  folder?: string | undefined
}

/**
 * Reads an experiment with the recorded runs that it names.
 * @throws MurmurError as `parseExperiment` and `readRecording`
 */
export async function readExperiment(
  text: string,
  path: string,
  init: Omit<ParseExperimentInit, 'recordings'> = {},
): Promise<Experiment> {
  const named = new Map<string, Recording | undefined>()
  const placeholder = recordingOf([{ peer: '', began: 0, steps: [1], exchanges: [] }])
  const findNames = (trace: string) => {
    named.set(trace, undefined)
    return placeholder
  }
  const experiment = parseExperiment(text, path, { ...init, recordings: findNames })
  if (named.size === 0) return experiment
  const { folder = dirname(path) } = experiment
  for (const trace of named.keys()) named.set(trace, await readRecording(resolve(folder, expandHome(trace))))
  return parseExperiment(text, path, { ...init, recordings: trace => named.get(trace)! })
}

/**
 * Reads an experiment: YAML. Every cell's settings are put together and checked before the first one runs.
 * @param path where the text comes from, for messages
 * @throws MurmurError `SPECIFICATION_INVALID`: one line with file, line and column, or the override, and with key, value and what was
 * expected
 */
export function parseExperiment(
  text: string,
  path: string,
  { recordings = noRecording, overrides: given = [], folder: fileFolder }: ParseExperimentInit = {},
): Experiment {
  const source = new YamlSource(text, path, MAXIMUM_BYTES)
  const value = source.value()
  const parsed = experimentSchema.safeParse(value)
  if (!parsed.success) throw source.problem(problemsIn(experimentSchema, value, parsed.error))
  const definition = parsed.data
  const problem = contradiction(definition)
  if (problem) throw source.problem([problem])
  const target = readTarget(definition)
  if ('problem' in target) throw source.problem([target.problem])
  const { seeds, arms, command, baseline = arms[0]!.name } = definition
  const ruleFolder = fileFolder ?? dirname(path)
  const folder = resolve(ruleFolder, expandHome(definition.folder ?? '.'))
  const program = command === undefined ? undefined : { command, folder }
  const overrides = [...(definition.set ?? []).map(overrideOf), ...given]
  const divided = divideOverrides(overrides)
  const judgesSites = sitesOf(measuredScore(definition)) !== undefined
  /** The kinds of data for which some cell sets `evaluation.batches`. */
  const sized = new Set<string>()
  const treatments = arms.flatMap((arm, index) =>
    combinations(definition.conditions).map(({ labels, layers }) => ({
      arm: arm.name,
      conditions: labels,
      changes: candidatesOf(definition, index).map(({ changes }) => changes),
      candidates: candidatesOf(definition, index).map(candidate => {
        const { name: _, candidates: __, ...own } = arm
        const all: Layer[] = [
          { place: [], changes: topLevel(definition) },
          ...layers,
          { place: ['arms', index], changes: own },
          candidate,
        ]
        const whole = [...all, ...divided.beside].map(({ changes }) => withPeerNames(changes))
        const forArm = divided.run.map(override => ({ ...override, from: `${override.from} for arm ${arm.name}` }))
        const checked = checkSettings(whole, { recordings, overrides: forArm, program })
        if ('problems' in checked) {
          const placed = checked.problems.map(found => ({ ...found, path: placeOf(found.path, all) }))
          throw besideRunError(checked.problems, divided, arm.name) ?? source.problem(placed)
        }
        if (judgesSites && checked.settings.peers > ALL_EVALUATED) checked.settings.scoresAllSites = true
        if (checked.setsBatches) sized.add(checked.settings.run.data.kind)
        return withRule(checked.settings, ruleFolder)
      }),
    })),
  )
  return {
    ...definition,
    target: undefined,
    ...target,
    baseline,
    seeds: typeof seeds === 'number' ? Array.from({ length: seeds }, (_, i) => i + 1) : seeds,
    arms: arms.map(arm => arm.name),
    treatments: program ? treatments : withSharedScoring(treatments, sized),
    text,
    overrides,
    folder: (fileFolder ?? definition.folder ?? command) === undefined ? undefined : folder,
    ruleFolder,
  }
}

function overrideOf(assignment: string): Override {
  const at = assignment.indexOf('=')
  return { key: assignment.slice(0, at), value: assignment.slice(at + 1), from: `set: ${assignment}` }
}

/** The experiment with only some arms to run. @throws MurmurError `USAGE` if it has no such arm */
export function onlyArms(experiment: Experiment, wanted: readonly string[]): Experiment {
  const { name, arms, treatments } = experiment
  const unknown = wanted.find(arm => !arms.includes(arm))
  if (unknown !== undefined) {
    const message = `There is no arm ${unknown} in ${name}; its arms are: ${arms.join('; ')}`
    throw new MurmurError({ code: 'USAGE', message, details: { arm: unknown } })
  }
  return {
    ...experiment,
    treatments: treatments.filter(({ arm }) => wanted.includes(arm)),
    others: treatments.filter(({ arm }) => !wanted.includes(arm)),
  }
}

/** Identifies a cell's settings. 16 hexadecimal digits. */
export function digestOf(settings: object): string {
  return sha256Of(JSON.stringify(settings)).slice(0, 16)
}

function withRule(settings: Settings, folder: string): Settings {
  const { specification: run, rule } = withRuleFile(settings.run, undefined, folder)
  return rule ? { ...settings, run, rule } : settings
}

/** Gives all cells on one kind of data a validation set of one size. @param sized the kinds for which the file sets a size */
function withSharedScoring(treatments: readonly Treatment[], sized: ReadonlySet<string>): Treatment[] {
  const runs = treatments.flatMap(({ candidates }) => candidates.map(({ run }) => run))
  const kinds = Map.groupBy(runs, ({ data }) => data.kind)
  const sizes = new Map(Array.from(kinds, ([kind, all]) => [kind, sharedScoringSize(all, sized.has(kind))]))
  return treatments.map(treatment => ({
    ...treatment,
    candidates: treatment.candidates.map(settings => ({ ...settings, scoring: sizes.get(settings.run.data.kind) })),
  }))
}

type Checked = { settings: Settings; setsBatches: boolean } | { problems: Problem[] }

interface CheckInit extends Required<Omit<ParseExperimentInit, 'folder'>> {
  program: Omit<Program, 'settings'> | undefined
}

/** The defaults of which a file or an override may change single keys. */
const FIRST_LAYER: Changes = { compute: { base: 100 }, links: { kind: 'wan' } }

/** These settings of an experiment are easily taken for settings of its run. */
const BESIDE_RUN = ['peers', 'compute', 'links', 'churn', 'faults', 'attack', 'mixing', 'fedavg', 'test']

/** @param layers the changes of a cell's settings, of which later ones have priority */
function checkSettings(layers: readonly Changes[], { recordings, overrides, program }: CheckInit): Checked {
  const whole = layers.reduce<unknown>(merged, FIRST_LAYER)
  const given = Object.fromEntries(Object.entries(whole as object).filter(([, value]) => value !== undefined))
  const parsed = settingsSchema.safeParse(given)
  if (!parsed.success) return { problems: problemsIn(settingsSchema, given, parsed.error) }
  const { run: writtenRun, compute, links, test, ...settings } = parsed.data
  const misplaced = BESIDE_RUN.find(key => key in writtenRun)
  if (misplaced) return { problems: [wrongValue(['run', misplaced], writtenRun[misplaced], 'beside `run`, not in it')] }
  const [override] = overrides
  if (settings.mixing && override)
    throw usage(`${override.from}: it measures how a topology mixes, and has no run with settings`)
  if (settings.environment && !program)
    return { problems: [wrongValue(['environment'], settings.environment, 'left out without a `command`')] }
  const stated = overridden(withImpliedAlgorithm(writtenRun, overrides), overrides) as Program['settings']
  const unused = program && ['faults', 'attack', 'privacy', 'mixing', 'fedavg', 'test'].find(key => given[key])
  if (unused)
    return { problems: [wrongValue([unused], given[unused], 'left out with a `command`, which runs real processes')] }
  const slowsSteps = layers.some(layer => layer.compute)
  if (program && links.kind === 'relative' && links.stepMs === undefined)
    return {
      problems: [wrongValue(['links', 'stepMs'], undefined, 'the milliseconds that a step of the `command` takes')],
    }
  const ofPeers = [...checkGraph(settings, 'mixing', settings.peers), ...checkPeerNames(parsed.data)]
  if (ofPeers.length > 0) return { problems: ofPeers }
  const run = checkRun(stated, program || settings.mixing ? undefined : settings.peers)
  const problems = 'problems' in run ? run.problems : checkGraph(run.specification, 'averaging', settings.peers)
  if ('specification' in run && problems.length === 0) {
    const ofFedAvg = checkFedAvg(settings, run.specification)
    if (ofFedAvg.length > 0) return { problems: ofFedAvg }
    const replayed = {
      compute: compute.kind === 'trace' ? recordings(compute.path).compute : compute,
      links: links.kind === 'trace' ? recordings(links.path).links : links,
    }
    return {
      setsBatches: settingAt(stated, 'evaluation.batches') !== undefined,
      settings: {
        ...settings,
        ...(test && { test: [test].flat() }),
        ...replayed,
        ...(slowsSteps && { slowsSteps }),
        run: run.specification,
        ...(program && { program: { ...program, settings: stated } }),
      },
    }
  }
  const overrideFault = overrideError(problems, writtenRun, overrides)
  if (overrideFault) throw overrideFault
  return { problems: problems.map(problem => ({ ...problem, path: ['run', ...problem.path] })) }
}

function noRecording(path: string): never {
  throw new MurmurError({ code: 'RECORD_INVALID', message: `The recorded run ${path} has not been read` })
}

function contradiction(definition: ExperimentDefinition): Problem | undefined {
  const { arms, baseline, seeds, tuning, across, conditions } = definition
  const names = arms.map(arm => arm.name)
  const twice = firstRepeated(names)
  if (twice >= 0) return wrongValue(['arms', twice, 'name'], names[twice], 'a name that no other arm has')
  if (baseline !== undefined && !names.includes(baseline))
    return wrongValue(['baseline'], baseline, `one of the arms, ${names.join(', ')}`)
  const column = Object.keys(conditions).find(isColumn)
  if (column !== undefined) {
    const expected = 'a name that no column of the CSV files has'
    const message = `Expected each name in \`conditions\` to be ${expected}, got ${JSON.stringify(column)}`
    return { path: ['conditions', column], atKey: true, value: column, expected, message }
  }
  const foreign = across && unknownCondition(across, conditions)
  if (foreign) return foreign
  const chosen = typeof seeds === 'number' ? [] : seeds
  const again = firstRepeated(chosen)
  if (again >= 0) return wrongValue(['seeds', again], chosen[again], 'a seed that is not in the list yet')
  const counts = arms.map((_, index) => candidatesOf({ arms, tuning }, index).length)
  const odd = counts.findIndex(count => count !== counts[0])
  if (odd >= 0) {
    const expected = `${counts[0]}, as many as the first arm has`
    return wrongValue(['arms', odd, 'candidates'], counts[odd], expected)
  }
  if (counts[0]! > 1 && !tuning) return wrongValue(['tuning'], undefined, 'a mapping, because the arms have candidates')
  return unknownMeasure(definition) ?? (definition.stopAtTarget ? needOfWholeRuns(definition) : undefined)
}

/** Finds a mistyped measure. A metric may have any name, so nothing else is refused before a cell has run. */
function unknownMeasure({ measure, better }: ExperimentDefinition): Problem | undefined {
  const { name } = plainScore(measuredScore({ measure }))
  if (/ to |equal\b|consensus|^loss at|\b(mean|worst) (of )?(site|peer)|[\n\t]/.test(name)) {
    const score =
      '"loss" or a metric, optionally with "of the mean site" or "of the worst site", and then with "at equal tokens", "at equal time" or "at equal bytes"'
    return wrongValue(['measure'], measure, `${score}; or one of ${OTHER_MEASURES.join(', ')}`)
  }
  return better && name === LOSS.name
    ? wrongValue(['better'], better, 'left out unless `measure` names a metric')
    : undefined
}

/** What an experiment asks for that cells cannot tell if they stop at the target. */
function needOfWholeRuns({ target, tuning, margin, measure }: ExperimentDefinition): Problem | undefined {
  const refused = (when: string) => wrongValue(['stopAtTarget'], true, `false ${when}`)
  if (target === undefined) return refused('without a `target`')
  if (tuning || margin) return refused(`with \`${tuning ? 'tuning' : 'margin'}\`, which compares the losses at the end`)
  return measure && !costToTarget(measure) ? refused(`with the measure "${measure}"`) : undefined
}

function unknownCondition(
  across: NonNullable<ExperimentDefinition['across']>,
  conditions: ExperimentDefinition['conditions'],
): Problem | undefined {
  const [[name, labels] = ['', []], second] = Object.entries(across)
  const known = conditions[name]
  if (!known || second) {
    return wrongValue(
      ['across'],
      Object.keys(across).join(', '),
      `one of the conditions, ${Object.keys(conditions).join(', ')}`,
    )
  }
  const index = labels.findIndex(label => known[label] === undefined)
  if (index < 0) return undefined
  return wrongValue(['across', name, index], labels[index], `one of its labels, ${Object.keys(known).join(', ')}`)
}

/** The index of the first repeated value, or -1. */
function firstRepeated(values: readonly unknown[]): number {
  return values.findIndex((value, i) => values.indexOf(value) < i)
}
