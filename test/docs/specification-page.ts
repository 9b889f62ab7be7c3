import { type Key, keyTree, type Variant } from '../../src/core/settings/key-tree.ts'
import { descriptionOf, sentences, yamlValue } from '../../src/run/specification/documents.ts'
import { specificationSchema } from '../../src/run/specification/schema.ts'

/** Returns the reference of all keys: docs/reference/run-specification.md. */
export function specificationReference(): string {
  const top = keyTree(specificationSchema).variants[0]!.keys
  const groups = top.filter(key => key.variants.length > 0)
  return `${[
    '# The run specification',
    '',
    '<!-- Written by specificationReference() in test/docs/specification-page.ts: change the schema, not this page. -->',
    '',
    'One YAML file says what a run is. Every key is optional, and an empty file is the default run. `murmur init` writes',
    'one with all keys and comments. A key that is unknown, a value that is out of range and a key that is there twice',
    'are refused with the line, the column and what was expected.',
    '',
    'Every command that reads the file also takes settings, which have priority over it: `--set optimizer.learningRate=0.002`',
    'for any key, as often as needed, and `--base`, `--steps`, `--tokens` or `--epochs`, `--batch`, `--learning-rate` and `--seed` for the frequent',
    "ones. The value is YAML, and the order of different keys does not matter. Another `kind`, `algorithm` or `policy` than the file's discards the file's keys of that section.",
    '',
    '## The name of a run',
    '',
    'Filled up with defaults, sorted and written as JSON, a specification is in canonical form; the first 128 bits of the',
    "SHA-256 of that are the run's id. Peers of different ids never mix. Comments, order and spelled-out defaults do not",
    'change the id.',
    '',
    'A stored run keeps its id and its settings whatever becomes of the defaults, also for peers that join it. The command that',
    'began it resumes it, as does `murmur train runs/a/run.yaml -d runs/a`. An edited copy of that file is a new specification,',
    'with the current defaults.',
    '',
    'A relative path is looked up in the working directory, then beside run.yaml; murmur warns if both have it. `~` is your home',
    'folder, and `data.paths` may be one path. `model.module` is always below the folder of run.yaml.',
    '',
    'Paths stay on their machine. In the stored run, `own:examples`, `own:documents` or `own:images` stands for the data, and',
    '`murmur join` then asks for `--data`. `data.tokenizer.file`, `base.file` and `teacher.file` lose their folders, and are part',
    'of the specification with the hashes of their contents. Joining peers fetch these files from the swarm.',
    '',
    '## Changed settings',
    '',
    'The same command continues an interrupted run. With other settings, `murmur start` and `murmur train` continue the last run from',
    'the model that it delivers, as a run of its own, whose `parent` is the earlier one: `murmur start run.yaml --steps 4000` extends a run',
    'that has finished 2000 steps. It gets the next directory (`runs/murmuration-2`), and nothing of the earlier run changes. The',
    'schedule spans the new number of steps, so a learning rate that had decayed rises again; its default peak',
    '[follows the new length](training.md#learning-rate). Another `name`, `seed`, `model` or',
    '`data.tokenizer` needs another `--directory`, or `--start-over`. Another learning rate [may ask](rounds.md#changing-the-plan) whether to go on.',
    '',
    'Edited or added files, or `--round`, begin the next round instead: a run from step 0 in the same directory, which starts with the last',
    'model. The earlier run moves to `rounds/<n>`. [Rounds](../guides/rounds.md) explains them.',
    '',
    '## Keys at the top',
    '',
    ...table(top.filter(key => key.variants.length === 0)),
    ...groups.flatMap(key => groupSections(key, key.name)),
  ].join('\n')}\n`
}

function groupSections(key: Key, path: string): string[] {
  return [
    '',
    `## \`${path}\``,
    '',
    key.description,
    ...key.variants.flatMap((variant, i) => variantSection(variant, i === 0 && !key.optional, path)),
    // What several variants share is said once.
    ...new Set(
      key.variants.flatMap(variant =>
        variant.keys
          .filter(child => child.variants.length > 0)
          .map(child => groupSections(child, `${path}.${child.name}`).join('\n')),
      ),
    ),
  ]
}

function variantSection({ discriminator, keys }: Variant, isDefault: boolean, path: string): string[] {
  const leaves = keys.filter(key => key.variants.length === 0)
  if (!discriminator) return ['', ...table(leaves, path)]
  const title = `### \`${discriminator.key}: ${discriminator.value}\`${isDefault ? ' (default)' : ''}`
  const chooser = keys.find(key => key.name === discriminator.key)!
  const rest = leaves.filter(key => key !== chooser)
  return ['', title, '', sentences(chooser), ...(rest.length > 0 ? ['', ...table(rest, path)] : [])]
}

function table(keys: readonly Key[], path = ''): string[] {
  const cell = (text: string) => text.replaceAll('|', '\\|')
  return [
    '| Key | Default | Unit | Meaning | Expected | Source |',
    '|---|---|---|---|---|---|',
    ...keys.map(key => {
      const name = path ? `${path}.${key.name}` : key.name
      const open = key.optional ? 'none' : 'required'
      const fallback = key.default === undefined ? open : `\`${yamlValue(key.default)}\``
      const cells = [`\`${name}\``, fallback, key.unit ?? '', descriptionOf(key), key.expected, key.source ?? '']
      return `| ${cells.map(cell).join(' | ')} |`
    }),
  ]
}
