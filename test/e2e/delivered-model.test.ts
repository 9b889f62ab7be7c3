import { mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { readAnnouncement } from '../../src/peer/rounds/announcement.ts'
import { runPaths } from '../../src/run/checkpoint/run-directory.ts'
import { readRound } from '../../src/run/checkpoint/stored-rounds.ts'
import { readReport } from '../../src/run/records/report-files.ts'
import { openModel } from '../../src/serve/open-model.ts'
import { fileWith, folderWith, jsonl } from '../support/data-files.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { overfitting } from '../support/overfitting.ts'
import { runFolder } from '../support/run-folder.ts'
import { tinyModelFolder } from '../support/tiny-model-folder.ts'

const CPU = ['--backend', 'cpu', '--threads', '1']
const LOCAL = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--wait-for', '1']
const USING = /Using the model of step \d+ in \S+best, .*for the final model, pass \S+checkpoints/

const murmur = (...args: string[]) => murmurInProcess(...args).ended

async function overfitted(t: ExecutionContext, command: string[]) {
  const { folder, yaml } = await runFolder(t, overfitting())
  const run = join(folder, 'run')
  const train = (...more: string[]) => murmur(...command, yaml, '-d', run, ...CPU, ...more)
  const evaluate = async (path = run) => {
    const { stdout, stderr } = await murmur('evaluate', path, '--json', ...CPU)
    return { ...JSON.parse(stdout), stderr }
  }
  return { folder, run, train, evaluate, trained: await train() }
}

test.serial('a run that overfitted delivers best/, says so, and keeps its final model', async t => {
  const { folder, run, train, evaluate, trained } = await overfitted(t, ['train'])
  const [best, final] = [await evaluate(), await evaluate(join(run, 'checkpoints'))]
  t.regex(
    trained.stdout,
    new RegExp(`the model of step ${best.step}, .* so serve, export, generate and evaluate use it`),
  )
  t.true(best.validationLoss < 0.9 * final.validationLoss)
  t.is(final.step, 120)
  t.regex(best.stderr, USING)
  t.notRegex(final.stderr, USING)
  t.regex((await murmur('generate', run, '--prompt', 'abc', '--tokens', '2')).stderr, USING)
  const notices: string[] = []
  await (await openModel(run, { onWarning: message => notices.push(message) })).close()
  t.regex(notices.join(), USING)
  t.regex((await murmur('snapshot', run, '-d', join(folder, 'copy'))).stderr, USING)
  for (const path of [run, join(folder, 'copy')])
    t.is(JSON.parse((await murmur('inspect', path, '--json')).stdout).checkpoint.step, best.step)

  const exported = await murmur('export', run, '--huggingface', join(folder, 'model'), '--json')
  t.is(JSON.parse(exported.stdout).step, best.step)
  const card = await readFile(join(folder, 'model', 'README.md'), 'utf8')
  t.regex(card, new RegExp(`This is the model of step ${best.step},.*No site reported any.*\\| total \\|`, 's'))

  t.notRegex(trained.stderr, /warning: .*overfits/)
  t.regex(
    (await murmur('status', run)).stdout,
    /^Finished: .*The model overfitted\. .* in best\/, is better and is used/,
  )

  await train()
  t.regex((await murmur('report', run)).stdout, /delivers the model in best.*the model overfits/s)
  t.is((await evaluate()).step, best.step, 'repeating the finished run changes nothing')

  const path = join(run, 'report.json')
  const report = await readFile(path, 'utf8')
  await writeFile(path, JSON.stringify({ ...JSON.parse(report), model: '0'.repeat(64) }))
  t.like(await evaluate(), { step: 120, stderr: '' }, 'the report is about another final model')

  await writeFile(path, report)
  await rm(join(run, 'best'), { recursive: true })
  const lacking = await evaluate()
  t.is(lacking.step, 120)
  t.regex(lacking.stderr, /best model is not in/)
})

test.serial('a best model that an earlier release kept is not delivered, also when the run is repeated', async t => {
  const { run, train, evaluate } = await overfitted(t, ['train'])
  const { kept: _, ...baseline } = JSON.parse(await readFile(join(run, 'baseline.json'), 'utf8'))
  await writeFile(join(run, 'baseline.json'), JSON.stringify(baseline))
  await rm(join(run, 'report.json'))
  t.regex((await train()).stdout, /use the final model unless you pass that folder/)
  t.is((await evaluate()).step, 120)
})

test.serial('an announced round delivers its best model, which its organizer signs', async t => {
  const { run, evaluate, trained } = await overfitted(t, ['start', '--round', 'next', ...LOCAL])
  t.regex(trained.stdout, /so serve, export, generate and evaluate use it/)
  t.true((await evaluate()).step < 120)
  t.is((await readAnnouncement(runPaths(run)))?.adopted?.parameters, (await readReport(run))!.bestModel)
})

test.serial('--weights, more steps and a next round begin with the delivered model, and do not end worse', async t => {
  const { folder, run, train, evaluate } = await overfitted(t, ['train'])
  const [{ bestModel }, branch] = [(await readReport(run))!, join(folder, 'branch')]
  // So high a rate ruins the model before its first candidate.
  const ruin = ['--learning-rate', '3', '--set', 'schedule.warmup=0', '--no-start-over']
  for (const [directory, ...flags] of [
    [branch, '--weights', run, '-d', branch, '--steps', '10'],
    [`${run}-2`, '--steps', '130'],
    [run, '--round', '2', '--steps', '10'],
  ] as const) {
    const { stdout, stderr } = await train(...ruin, ...flags)
    t.regex(stdout, /^training gained nothing: the starting model, .* evaluate use it/m, stderr)
    t.is((await readReport(directory))!.bestModel, bestModel)
    t.regex((await evaluate(directory)).stderr, /Using the starting model/)
  }
})

for (const [target, expected] of [
  ['best', /so serve, export, generate and evaluate use it/],
  ['checkpoints', /use the final model unless you pass that folder/],
] as const) {
  test.serial(`after a rollback, an earlier best model is delivered only if it was the target: ${target}`, async t => {
    const { folder, yaml } = await runFolder(t, { ...overfitting(), steps: 1_000_000_000 })
    const run = join(folder, 'run')
    const start = () => murmurInProcess('start', yaml, '-d', run, ...CPU, ...LOCAL)
    const first = start()
    await first.printed(/(\d {2}validation.*){12}/s)
    await first.stop()
    await murmur('rollback', run, '--to', join(run, target))
    const second = start()
    await second.printed(/(\d {2}validation.*){20}/s)
    await murmur('stop', run)
    t.regex((await second.ended).stdout, expected)
  })
}

test.serial("the card of a private run's best model has its guarantee, and not its losses", async t => {
  const examples = (completion: string) =>
    fileWith('data.jsonl', jsonl(Array.from({ length: 40 }, (_, i) => ({ prompt: `${i} cat`, completion }))))
  const [run, folder] = [folderWith({}), join(folderWith({}), 'model')]
  // The model learns the letters first and then their order, which the validation data contradicts.
  // The loss must rise by far more than the noise moves it, since that has no seed. Long answers leave the choice to the loss.
  const data = [
    '--data',
    examples('qxz'.repeat(15)),
    '--validation',
    examples('zxq'.repeat(15)),
    '--set',
    'evaluation.every=2',
  ]
  const training = ['--steps', '20', '--learning-rate', '0.02', '--privacy', 'epsilon=1000,signal=0']
  await murmur('train', '--base', await tinyModelFolder(t, { headScale: 3 }), ...data, ...training, '-d', run, ...CPU)
  t.regex((await murmur('export', run, '--huggingface', folder)).stderr, USING)
  const card = await readFile(join(folder, 'README.md'), 'utf8')
  t.regex(card, /lowest validation loss\. .*Reported by 1 of 1 sites.*epsilon \d+.*No site shared results/s)
})

test.serial('--round next inherits the settings of the run that has continued its directory', async t => {
  const { folder, yaml } = await runFolder(t, { ...overfitting(), steps: 4 })
  const run = join(folder, 'run')
  await murmur('train', yaml, '-d', run, ...CPU)
  await murmur('train', yaml, '-d', run, '--steps', '6', ...CPU)
  t.regex((await murmur('train', '-d', run, '--round', 'next', ...CPU)).stdout, /^6 of 6 steps/)
  t.is((await readRound(run))!.round, 2)
})

test.serial('a restart remembers that the best model could not be written', async t => {
  const { folder, yaml } = await runFolder(t, overfitting())
  const run = join(folder, 'run')
  const train = () => murmur('train', yaml, '-d', run, ...CPU)
  const lacking = { code: 'STORAGE_FAILED', message: /best\/ lacks it/ }
  await mkdir(run)
  await writeFile(join(run, 'best'), 'a file in the way')
  await t.throwsAsync(train(), lacking)
  await rm(join(run, 'best'))
  await t.throwsAsync(train(), lacking)
})
