import { CATEGORIES, type Category, type CategoryName, maySend } from '../../src/core/mesh/disclosure-categories.ts'

const CONTENTS: Record<CategoryName, string> = {
  protocol:
    "A site's name (the host's, unless `--name` is given), peer id, addresses, region and credential. Its steps, partners and model versions.",
  setup:
    "From the founder, all of `run.yaml`: among it `data.system`, the column names in `data.fields`, image class names and a soft prompt's initial text. The base, teacher and tokenizer, with metadata and chat template. A model's Hub name or the last part of its path; a custom model's file name and hash. A loop's tensor names and shapes, labels, feature names, vocabulary and learning rate. Each site's epsilon.",
  model:
    'Parameters or gradients, optimizer state and copies of shards, with their hashes, samples and distances. Under `sparse`, sketches, singular vectors and the indices of the largest changes, which show the embedding rows that a site has used. All can [leak training data](../guides/privacy.md).',
  buffers:
    "Running statistics, a loop's other buffers and constants, its model's settings, and samples and projections of its frozen weights and unsaved tensors. `local=` keeps each at home.",
  size: 'The number of examples, and the delta that follows from it. A private site rounds it to two digits.',
  amount:
    'Steps, tokens and weight, which can follow from the number of examples if that is sent. A private site counts expected tokens instead of drawn ones.',
  timing: 'Speed, waits, backend, memory, link and traffic. A larger batch takes longer.',
  decisions:
    "The weight given to a partner, refused models and stop votes, which can depend on validation data. Steps with NaN or reloaded weights. That the site [differs from the others](mistakes.md), and by what factor. An enrolled site's state and error code.",
  validation:
    'Losses, curves, [metrics](pytorch.md#a-trainers-validation), the number of validation examples, and whether the model answers with foreign labels.',
  candidates:
    'The validation loss of parameters that any member proposes for `best/`. A secure run scores only its common mean, which counts as a validation metric.',
  training:
    "The loss, its spikes and their steps, and a loop's logged metrics and the sizes of its gradients and updates.",
  statistics: "The number of skipped records, and the mean and variance of a loop's inputs to batch norm.",
  activations:
    'Only with stages, slices or experts: activations, their gradients, target tokens and losses; the router and feedback to experts.',
  files: 'Only with `--share-text`: the files and their names.',
  inference: 'Only with shared models, escalation or lending: requests, answers or their activations.',
}

const WHEN_PRIVATE: Record<Category['whenPrivate'], string> = {
  public: 'sent',
  noised: 'sent, with noise',
  uncovered: 'sent, without noise',
  withheld: 'withheld',
  refused: 'refused',
}

function row(name: CategoryName): string {
  const { title, whenPrivate } = CATEGORIES[name]
  const [quiet, sharing] = [false, true].map(sharesMetrics => maySend(name, { isPrivate: true, sharesMetrics }))
  const withoutMetrics = maySend(name, { isPrivate: false, sharesMetrics: false }) ? 'sent' : 'withheld'
  const withPrivacy = sharing && !quiet ? 'only with `--share-metrics`, without noise' : WHEN_PRIVATE[whenPrivate]
  return `| ${title} | ${CONTENTS[name]} | ${withoutMetrics} | ${withPrivacy} |\n`
}

/** docs/reference/security.md, with the first table under "What travels" renewed. */
export function withWhatTravels(page: string): string {
  const head =
    '| Category | Other members receive | With `--no-share-metrics` | From a private site |\n|---|---|---|---|\n'
  const [, before, after] = /^(.*## What travels\n[^|]*)(?:\|[^\n]*\n)+(.*)$/s.exec(page)!
  return before + head + (Object.keys(CATEGORIES) as CategoryName[]).map(row).join('') + after
}
