import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { buildTrainer } from '../../../../src/compute/trainer/build-trainer.ts'
import { createRouter, openRun } from '../../../../src/compute/trainer/open-run.ts'
import { requirePlainCompute } from '../../../../src/compute/trainer/shard-trainer.ts'
import type { TrainerConfig } from '../../../../src/compute/trainer/trainer-config.ts'
import { requireCombinable } from '../../../../src/core/combinations/conflicts.ts'
import { FEATURES, type Feature } from '../../../../src/core/combinations/features.ts'
import { checkSpecification } from '../../../../src/run/specification/check.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { obstacleOf } from '../../../../src/web/peer/describe-run.ts'
import { combinationsReference } from '../../../docs/combinations-page.ts'
import { processFolder } from '../../../support/tiny-text.ts'
import { tinyTrainerConfig } from '../../../support/tiny-trainer.ts'

const page = readFileSync(new URL('../../../../docs/reference/combinations.md', import.meta.url), 'utf8')

test('docs/reference/combinations.md is up to date', t => {
  const command = `node -e 'import("./test/docs/combinations-page.ts").then(d => require("fs").writeFileSync("docs/reference/combinations.md", d.combinationsReference()))'`
  t.is(page, combinationsReference(), `Write it again: ${command}`)
})

const SETTINGS = {
  lora: { base: 'base.gguf', adapter: {} },
  promptTuning: { base: 'base.gguf', adapter: { virtualTokens: 8 } },
  teacher: { teacher: 'teacher.gguf' },
  quantization: { quantization: 'int4' },
  experts: { model: { experts: 2 } },
  mixture: { model: { experts: 2, route: 'token' } },
  stages: { stages: 2 },
  slices: { slices: 2 },
  classifier: { model: { kind: 'cnn' }, data: { kind: 'images', images: 'a', labels: 'b' } },
  module: { model: { module: 'model.ts' } },
  wholeAveraging: { averaging: { algorithm: 'diloco' } },
}

function pageAllows(row: Feature, column: Feature): boolean {
  const rows = page
    .split('\n')
    .filter(line => line.startsWith('|'))
    .map(line => line.split('|').map(cell => cell.trim()))
  const cell = rows.find(([, name]) => name === FEATURES[row].name)![rows[0]!.indexOf(FEATURES[column].name)]
  return cell === 'yes' || cell === '-'
}

test('run.yaml and browsers accept exactly what the table says', t => {
  for (const row of [
    'lora',
    'promptTuning',
    'teacher',
    'quantization',
    'experts',
    'mixture',
    'stages',
    'slices',
    'classifier',
    'module',
  ] as const) {
    for (const column of ['teacher', 'stages', 'slices', 'wholeAveraging'] as const) {
      const result = checkSpecification({ ...SETTINGS[row], ...SETTINGS[column] })
      t.is('specification' in result, pageAllows(row, column), `${row} with ${column}`)
    }
    const alone = checkSpecification(SETTINGS[row])
    t.is('specification' in alone ? !obstacleOf(alone.specification) : undefined, pageAllows(row, 'browser'), row)
  }
})

test('a split model names the flag that it cannot follow', t => {
  for (const kind of ['stage', 'slice'] as const) {
    const division = { kind, count: 2 }
    t.notThrows(() => requirePlainCompute(division, { backend: 'auto' }))
    for (const [compute, message] of [
      [{ backend: kind === 'slice' ? 'cuda' : 'javascript' }, /--backend cpu.* got (cuda|javascript)/],
      [{ precision: 'mixed' }, /--precision float32 .* got mixed/],
      [{ microBatches: 4 }, /--micro-batches 1 .* got 4/],
    ] as const) {
      t.throws(() => requirePlainCompute(division, compute), { code: 'USAGE', message })
    }
  }
})

test('a backend that lacks a feature counts as unavailable, so that `auto` tries the next', t => {
  for (const feature of ['privacy', 'someExperts', 'quantization']) {
    t.throws(() => requireCombinable({ [feature]: true, webgpu: true }), { code: 'BACKEND_UNAVAILABLE' })
    t.notThrows(() => requireCombinable({ [feature]: true, cpu: true }))
  }
})

test('examples are refused by what needs windows of text', async t => {
  const path = join(processFolder(), 'examples.jsonl')
  writeFileSync(
    path,
    Array.from({ length: 40 }, (_, i) => JSON.stringify({ prompt: `${i}`, completion: 'a' })).join('\n'),
  )
  const configOf = (settings: object, changes: Partial<TrainerConfig> = {}): TrainerConfig =>
    tinyTrainerConfig(path, { model: parseSpecification(JSON.stringify(settings)).model, ...changes })
  const refusal = { code: 'USAGE', message: /^Examples and conversations cannot be trained with `/ }
  for (const config of [
    ...[SETTINGS.experts, SETTINGS.mixture, SETTINGS.module].map(settings => configOf(settings)),
    configOf({}, { division: { kind: 'stage', count: 2 } }),
    configOf({}, { division: { kind: 'slice', count: 2 } }),
  ]) {
    await t.throwsAsync(openRun(config), refusal)
  }
  await t.throwsAsync(createRouter(configOf(SETTINGS.experts)), refusal)
  const dense = configOf({})
  await t.throwsAsync(buildTrainer({ ...dense, own: { ...dense.own, compute: { backend: 'webgpu' } } }), {
    code: 'BACKEND_UNAVAILABLE',
    message: /cannot train on examples/,
  })
})
