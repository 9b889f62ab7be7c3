import { ALGORITHM_NAMES, type AlgorithmName, traitsOf } from '../../src/core/combinations/algorithms.ts'
import { conflictsOf } from '../../src/core/combinations/conflicts.ts'
import { FEATURES, type Feature } from '../../src/core/combinations/features.ts'
import { RULES } from '../../src/core/combinations/rules.ts'

/** The features that form the rows of the table. Rules between other features are listed below it. */
const ROWS: readonly Feature[] = [
  'lora',
  'promptTuning',
  'examples',
  'teacher',
  'quantization',
  'experts',
  'mixture',
  'stages',
  'slices',
  'classifier',
  'module',
]
const COLUMNS: readonly Feature[] = [
  'teacher',
  'stages',
  'slices',
  'wholeAveraging',
  'privacy',
  'browser',
  'webgpu',
  'cuda',
]

/** Features that another one brings by default, and how to do without them. */
const BY_DEFAULT: readonly { of: Feature; feature: Feature; off: string }[] = [
  { of: 'mixture', feature: 'copies', off: '`copyEvery: 0`' },
  { of: 'mixture', feature: 'someExperts', off: '`--host all`' },
]

/** Generates the text of docs/reference/combinations.md. */
export function combinationsReference(): string {
  return `# Which features combine

<!-- Written by combinationsReference(): change src/core/combinations/rules.ts, not this page. -->

A dense \`gpt\` or \`llama\` works with every column. "No" is refused before training, with the reason; "yes" means that no rule
refuses the pair.

${table(
  ['', ...COLUMNS.map(nameOf)],
  ROWS.map(row => [nameOf(row), ...COLUMNS.map(column => cell(row, column))]),
)}

## Averaging algorithms

${table(
  [
    'Algorithm',
    'Synchronous',
    'Site weights',
    'Shared moments',
    'Split models',
    'Secure aggregation',
    'PyTorch loops',
    'Ends with',
  ],
  ALGORITHM_NAMES.map(algorithmRow),
)}

## All rules

${table(
  ['Feature', 'Not with', 'Reason'],
  RULES.map(rule => [rule.any.map(nameOf).join(', '), rule.with.map(nameOf).join(', '), rule.reason]),
)}

## How each is chosen

${table(
  ['Feature', 'Setting or flag'],
  Object.values(FEATURES).map(({ name, by }) => [name, by]),
)}
`
}

const ENDINGS = { mean: 'a final mean', shared: 'the shared model', alone: 'a model at each peer' }

function algorithmRow(algorithm: AlgorithmName): string[] {
  const { synchronous, weights, moments, shardwise, secure, gradients, ending } = traitsOf({ algorithm })
  const external = conflictsOf({ external: true, gradientAveraging: gradients }).length === 0
  const answers = [synchronous, weights, moments, shardwise, secure, external].map(has => (has ? 'yes' : 'no'))
  return [`\`${algorithm}\``, ...answers, ENDINGS[ending]]
}

function cell(row: Feature, column: Feature): string {
  const isRefused = (feature: Feature): boolean => conflictsOf({ [feature]: true, [column]: true }).length > 0
  if (row === column) return '-'
  if (row === 'examples' && (column === 'stages' || column === 'webgpu')) return 'with LoRA'
  if (isRefused(row)) return '**no**'
  const obstacle = BY_DEFAULT.find(({ of, feature }) => of === row && isRefused(feature))
  return obstacle ? `with ${obstacle.off}` : 'yes'
}

function nameOf(feature: Feature): string {
  return FEATURES[feature].name
}

function table(head: readonly string[], rows: readonly string[][]): string {
  return [head, head.map(() => '---'), ...rows].map(cells => `| ${cells.join(' | ')} |`).join('\n')
}
