// Tier: usual, because stored data must keep opening.
import { cp, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { parseInvitation } from '../../src/run/access/invitation.ts'
import { fixIdentity } from '../support/fixed-identity.ts'
import { murmurInProcess, type RunningCommand } from '../support/murmur-in-process.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { ggufWeightsHash, someLogits, unmarkedHash } from '../support/stored-values.ts'

/** What release 54f69a79 computed. */
interface Pinned {
  logits: number[]
  safetensors?: string
  gguf?: string
}

const FIXTURES = join(import.meta.dirname, '../fixtures/stored')
const CPU = ['--backend', 'cpu', '--threads', '1']
const PEER = [...CPU, '--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--data', 'texts']
const GREEDY = ['--prompt', 'The ', '--temperature', '0', '--weights', 'float32', ...CPU]
const INVITATION = /\/ip4\/[^'"]+#[^'"]+/

const text = (path: string): Promise<string> => readFile(path, 'utf8')
const murmur = async (...args: string[]): Promise<string> => (await murmurInProcess(...args).ended).stdout
const objects = async (...args: string[]): Promise<Record<string, unknown>[]> =>
  (await murmur(...args, '--json'))
    .trim()
    .split('\n')
    .map(line => JSON.parse(line))
const storedId = async (run: string): Promise<string> => /[0-9a-f]{32}/.exec(await text(`${run}/run.yaml`))![0]
const pins: Record<string, Pinned> = JSON.parse(await text(join(FIXTURES, '54f69a79/pinned.json')))

/** Works in a copy of a release's folder, as its paths are relative. */
async function enter(t: ExecutionContext, release: string): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), 'murmur-stored-'))
  await cp(join(FIXTURES, release), folder, { recursive: true })
  process.chdir(folder)
  process.env.XDG_CACHE_HOME = join(folder, 'cache')
  t.teardown(async () => {
    process.chdir(FIXTURES)
    await rm(folder, { recursive: true, force: true, maxRetries: 5 })
  })
}

function background(t: ExecutionContext, ...args: string[]): RunningCommand {
  const command = murmurInProcess(...args)
  t.teardown(async () => void (await command.stop()))
  return command
}

for (const release of ['46fdce2', '54f69a79', 'd400c9fe', 'd663b0e6']) {
  test.serial(`a run of ${release} is inspected, generates, evaluates, exports and serves`, async t => {
    await enter(t, release)
    const expected = await text('expected.txt')
    t.like(await objects('inspect', 'run'), [{ run: await storedId('run') }])
    t.is(await murmur('generate', 'run', '--tokens', '40', ...GREEDY), expected)
    t.true(Number((await objects('evaluate', 'run', ...CPU))[0]?.validationLoss) > 0)
    await murmur('export', 'run', '--huggingface', 'out')
    t.is(await murmur('generate', 'out', '--tokens', '40', ...GREEDY), expected)
    const url = await background(t, 'serve', 'run', '--port', '0', '--weights', 'float32', ...CPU).printed(/http:\S+/)
    const response = await fetch(new URL('/v1/completions', url), {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ prompt: 'The ', max_tokens: 40, temperature: 0 }),
    })
    t.like(await response.json(), { choices: [{ text: expected.slice('The '.length, -1) }] })
  })

  test.serial(`a run of ${release} resumes by either file, and is extended by its stored one`, async t => {
    await enter(t, release)
    const run = await storedId('run')
    const stored = await text('run/run.yaml')
    for (const file of ['run/run.yaml', 'run.yaml']) {
      const resumed = await objects('train', file, '-d', 'run', ...CPU)
      t.like([resumed[0], resumed.at(-1)], [{ run }, { step: 400 }], file)
    }
    t.is(await text('run/run.yaml'), stored)
    const longer = await objects('train', 'run/run.yaml', '-d', 'run', '--steps', '402', ...CPU)
    const { changes, ...continues } = longer[0]!.continues as { changes: { key: string }[] }
    t.deepEqual(continues, { run, step: 400 })
    // A file without `sites` leaves that key to today's default.
    t.deepEqual(
      changes.filter(({ key }) => key !== 'sites'),
      [{ key: 'steps', from: 400, to: 402 }],
    )
    t.like(longer.at(-1), { step: 402 })
  })

  test.serial(`a run of ${release} is extended by the user's own file`, async t => {
    await enter(t, release)
    const longer = await objects('train', 'run.yaml', '-d', 'run', '--steps', '402', ...CPU)
    t.like([longer[0], longer.at(-1)], [{ continues: { run: await storedId('run'), step: 400 } }, { step: 402 }])
  })
}

test.serial('a peer joins a run of 46fdce2 under its id, and stores it as it was', async t => {
  await enter(t, '46fdce2')
  const founder = background(t, 'start', 'run/run.yaml', '-d', 'founder', '--wait-for', '2', ...PEER)
  const invitation = await founder.printed(INVITATION)
  t.is(parseInvitation(invitation).run, await storedId('run'))
  await background(t, 'join', invitation, '-d', 'joiner', '--json', ...PEER).printed(/"type":"checkpoint"/)
  t.is(await text('joiner/run.yaml'), await text('run/run.yaml'))
})

for (const [run, { logits, safetensors, gguf }] of Object.entries(pins)) {
  test.serial(
    `${run} of 54f69a79 has the id and logits${gguf ? ' and exported weights' : ''} of that release`,
    async t => {
      await enter(t, '54f69a79')
      t.like(await objects('inspect', run), [{ run: await storedId(run) }])
      const found = await someLogits(run, run === 'stages' ? ['stages-last'] : undefined)
      t.true(Math.max(...logits.map((logit, i) => Math.abs(logit - found[i]!))) < 1e-4)
      if (!gguf) return
      await murmur('export', run, '--huggingface', 'out')
      t.is(safetensors, await unmarkedHash('out/model.safetensors'))
      await murmur('quantize', run, '-o', 'out.gguf')
      t.is(gguf, await ggufWeightsHash('out.gguf'))
    },
  )
}

for (const [run, step] of Object.entries({ adapter: 20, experts: 60 })) {
  test.serial(`${run} of 54f69a79 continues`, async t => {
    await enter(t, '54f69a79')
    const printed = await objects('train', `${run}.yaml`, '-d', run, '--steps', `${step + 2}`, ...CPU)
    t.like([printed[0], printed.at(-1)], [{ continues: { run: await storedId(run), step } }, { step: step + 2 }])
  })
}

test.serial('a stage of 54f69a79 resumes', async t => {
  await enter(t, '54f69a79')
  const peer = background(t, 'start', 'stages.yaml', '-d', 'stages', ...PEER)
  t.is(await peer.printed(/Resuming.*/), 'Resuming from step 60 of 60')
})

test.serial('a private run of 54f69a79 keeps its ticket, its audit log and its spent privacy budget', async t => {
  await enter(t, '54f69a79')
  const { run, ticket } = parseInvitation(await text('private/invitations.txt'))
  const ledger = await text('private/privacy.json')
  const peer = background(t, 'start', 'private.yaml', '-d', 'private', ...PEER)
  const invitation = parseInvitation(await peer.printed(INVITATION))
  t.deepEqual([invitation.run, invitation.ticket], [run, ticket])
  await peer.printed(/Resuming from step 60/)
  await peer.stop()
  t.is(await text('private/privacy.json'), ledger)
  await t.notThrowsAsync(murmur('audit', 'verify', 'private'))
})

test.serial(
  'a run of 54f69a79 that took a CSV file for raw text keeps its id, and asks before it trains on',
  async t => {
    await enter(t, '54f69a79')
    const run = await storedId('table')
    const train = (...more: string[]) => objects('train', 'table.yaml', '-d', 'table', ...more, ...CPU)
    t.like([(await train())[0], (await train())[0]], [{ run }, { run }])
    await t.throwsAsync(train('--steps', '5'), { code: 'ANSWER_NEEDED' })
    const longer = await train('--steps', '5', '--migrate')
    t.like([longer[0], longer.at(-1)], [{ continues: { run } }, { step: 5 }])
  },
)

for (const [run, loss] of Object.entries({ lora: 1.24394, prompt: 5.54113 })) {
  test.serial(`${run} of d400c9fe generates, evaluates and resumes as it did`, async t => {
    await enter(t, 'd400c9fe')
    const generated = await murmur('generate', run, ...GREEDY, '--prompt', 'Which shelf', '--tokens', '12')
    t.is(generated, await text(`${run}.expected.txt`))
    t.like(await objects('train', `${run}.yaml`, '-d', run, ...CPU), [{ run: await storedId(run) }])
    const [evaluated] = await objects('evaluate', run, '--data', 'chats.jsonl', ...CPU)
    t.true(Math.abs(Number(evaluated?.validationLoss) - loss) < 1e-3)
    // That release held out other examples.
    t.regex((await murmurInProcess('evaluate', run, ...CPU).ended).stderr, /may have trained on what is now held out/)
  })
}

/** Later releases may add fields, and processors round differently. */
function covers(found: unknown, stored: unknown): boolean {
  if (typeof stored === 'number') return typeof found === 'number' && Math.abs(found - stored) < 1e-4
  if (typeof stored !== 'object' || stored === null) return found === stored
  const keys = Object.getOwnPropertyNames(stored) // with an array's length
  return keys.every(key => covers(Object(found)[key], Reflect.get(stored, key)))
}

test.serial(
  'the sites and the keeper of d663b0e6 report and evaluate as they did, and begin a third round',
  async t => {
    await enter(t, 'd663b0e6')
    const gives = async (name: string, ...args: string[]): Promise<void> => {
      const found = (await objects(...args)).at(-1)
      t.true(covers(found, JSON.parse(await text(`${name}.${args[0]}.json`))), `${args}: ${JSON.stringify(found)}`)
    }
    for (const [run, round] of Object.entries({
      'site-a': 'round-2',
      keeper: 'round-2',
      'site-b/rounds/1': 'round-1',
    })) {
      await gives(round, 'report', run)
      await gives(round, 'evaluate', run, '--data', 'a2.jsonl', '--weights', 'float32', ...CPU)
    }
    await gives('site-b', 'evaluate', 'site-b', ...CPU)
    const generated = await murmur('generate', 'keeper', ...GREEDY, '--prompt', 'Which shelf', '--tokens', '12')
    t.is(generated, await text('keeper.expected.txt'))
    await murmur('train', 'sites.yaml', '--data', 'a2.jsonl', '-d', 'site-a', '--round', '3', ...CPU)
    await gives('round-3', 'report', 'site-a')
    await gives('round-2', 'report', 'site-a/rounds/2')
  },
)

test.serial('the sparse sites of a14b76ab resume, and end with one model', async t => {
  await enter(t, 'a14b76ab')
  const evaluated = (await objects('evaluate', 'sparse-a', ...CPU)).at(-1)
  t.true(covers(evaluated, JSON.parse(await text('sparse.evaluate.json'))))
  t.true(covers((await objects('report', 'ordered')).at(-1), JSON.parse(await text('ordered.report.json'))))
  // Without their keys the sites have new identities, and wait this long for their former selves.
  const flags = [...PEER, '--linger', '15', '--allow-missing']
  const stored = await text('sparse-a/run.yaml')
  const a = background(t, 'start', 'sparse.yaml', '-d', 'sparse-a', ...flags)
  const b = background(t, 'join', await a.printed(INVITATION), '-d', 'sparse-b', ...flags)
  const [first, second] = (await Promise.all([a.ended, b.ended])).map(({ stdout, stderr }) => stderr + stdout)
  t.regex(first!, /from step 91.*300 of 300/s)
  t.regex(second!, /from step 88.*300 of 300/s)
  t.true(second!.includes(/^model [0-9a-f]+, shared with/m.exec(first!)![0]))
  t.deepEqual([await text('sparse-a/run.yaml'), await text('sparse-b/run.yaml')], [stored, stored])
})

for (const [stored, ...command] of [
  ['chat.audit.json', 'audit', 'verify', 'chat'],
  ['rule.status.json', 'status', 'rule-a'],
  ['chat.evaluate.json', 'evaluate', 'chat/best', ...CPU],
  ['chat.evaluate.json', 'evaluate', 'chat/best/checkpoint-0000000040.safetensors', ...CPU],
  ['chat.compare.json', 'compare', 'chat', ...CPU],
] as const) {
  test.serial(`${command[0]} ${command[1]} of 205f1de3 gives what it did, with an empty cache`, async t => {
    await enter(t, '205f1de3')
    const trained = await text('chat/compare/alone/events.jsonl')
    const found = (await objects(...command)).at(-1)
    // Shares now have a score interval, which is wider.
    const expected = JSON.parse(await text(stored), (_, value) =>
      value?.metric === 'exactMatch' ? { arm: value.arm, model: value.model, mean: value.mean } : value,
    )
    t.true(covers(found, expected), JSON.stringify(found))
    t.is(await text('chat/compare/alone/events.jsonl'), trained)
  })
}

test.serial('a personal model of 205f1de3 is exported with its system message', async t => {
  await enter(t, '205f1de3')
  await murmur('export', 'chat/compare/personal', '--huggingface', 'out')
  t.regex(await text('out/tokenizer_config.json'), /Sort\./)
})

/** A site of 274e7199 or later, with the keys that signed its stored tickets. */
async function storedSite(t: ExecutionContext, site: string, ...args: string[]): Promise<RunningCommand> {
  await fixIdentity(site, site)
  if (site.endsWith('-a')) await writeFile(`${site}/run.key`, btoa('0'.repeat(32)))
  // The stored sites' keys are gone, so the result may miss their former selves.
  return background(t, ...args, '--allow-missing', '-d', site, ...CPU, '--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns')
}

const EXAMPLES = '--data data/a.jsonl'
const TEXTS = ['--data data/a.txt', '--data data/b.txt']

/** The step at which each site was interrupted, and its flags if it has any. */
const INTERRUPTED: [release: string, run: string, steps: number[], flags: string[]][] = [
  ['274e7199', 'pair', [41, 41], [EXAMPLES]],
  ['274e7199', 'secure', [12, 12, 12, 13], [EXAMPLES]],
  ['274e7199', 'stages', [25, 25], [EXAMPLES]],
  ['fb77b2c3', 'pooled', [26, 26], [EXAMPLES]],
  ['fb77b2c3', 'fragments', [13, 13], [EXAMPLES]],
  ['fb77b2c3', 'stages', [12, 13, 25], [EXAMPLES, '--host stage-0', '--host stage-1']],
  ['fb77b2c3', 'experts', [18, 18], ['--data data/a.txt --own-text', '--own-text --host expert-1']],
  ['50fed45e', 'expert', [13, 11], [EXAMPLES]],
  ['50fed45e', 'fragments', [28, 27], [EXAMPLES]],
  ['50fed45e', 'stages', [12, 13, 25], [EXAMPLES, '--host stage-0', '--host stage-1']],
  ['59cbaf19', 'lora', [21, 21], [`${EXAMPLES} --epochs 6`, '--data data/b.jsonl']],
  ['59cbaf19', 'scratch', [43, 44], TEXTS],
  ['59cbaf19', 'expert', [21, 21], [EXAMPLES, '--data data/b.jsonl']],
  ['59cbaf19', 'mixture', [42, 40], TEXTS],
  // These sites have answered their questions, so no flag repeats an answer.
  ['22090865', 'lora', [12, 13], [EXAMPLES]],
  ['22090865', 'stages', [10, 19, 11], [EXAMPLES]],
  ['22090865', 'rule', [13, 13], [EXAMPLES, '--rule heavy-ball.mjs']],
  ['17cda4d4', 'answers', [22, 23], ['--data data/mail-a.jsonl', '--data data/mail-b.jsonl']],
  ['17cda4d4', 'stages', [21, 22, 34], [EXAMPLES, '--host stage-0', '--host stage-1']],
  ['17cda4d4', 'torch', [21, 21], [EXAMPLES]],
  [
    'd88e9224',
    'stages',
    [9, 10, 19],
    [
      `${EXAMPLES} --validation data/check-a.jsonl`,
      '--data data/b.jsonl --validation data/check-b.jsonl --host stage-0',
      '--host stage-1',
    ],
  ],
  ['d88e9224', 'torch', [21, 21], [EXAMPLES, '--data data/b.jsonl']],
]

for (const [release, run, steps, flags] of INTERRUPTED) {
  test.serial(`the sites of ${run} of ${release} resume the same run, and end with one model`, async t => {
    await enter(t, release)
    const id = await storedId(`${run}-a`)
    const settings = (): Promise<string[]> => Promise.all(steps.map((_, i) => text(`${run}-${'abcd'[i]}/run.yaml`)))
    const stored = await settings()
    const site = (i: number, ...args: string[]): Promise<RunningCommand> =>
      storedSite(t, `${run}-${'abcd'[i]}`, ...args, ...(flags[i]?.split(' ') ?? []))
    const sites = [await site(0, 'start', `${run}.yaml`, '--wait-for', `${steps.length}`)]
    const invitation = await sites[0]!.printed(INVITATION)
    t.is(parseInvitation(invitation).run, id)
    while (sites.length < steps.length) sites.push(await site(sites.length, 'join', invitation))
    const printed = await Promise.all(sites.map(async site => Object.values(await site.ended).join('\n')))
    for (const [i, lines] of printed.entries()) t.regex(lines, new RegExp(`from step ${steps[i]} `))
    t.is(new Set(printed.map(lines => /^model [0-9a-f]+/m.exec(lines)![0])).size, 1)
    t.deepEqual(await settings(), stored)
    for (const i of steps.keys()) {
      const directory = `${run}-${'abcd'[i]}`
      t.notRegex(await text(`${directory}/events.jsonl`), /local-state-missing/)
      await t.notThrowsAsync(murmur('audit', 'verify', directory))
    }
  })
}

test.serial('an enrolled site of 274e7199 keeps its rounds and their models', async t => {
  await enter(t, '274e7199')
  const evaluate = ['evaluate', 'weekly-b/rounds/1', '--validation', 'data/fixed.jsonl', '--weights', 'float32', ...CPU]
  for (const command of [['status', 'weekly-b'], evaluate]) {
    const found = (await objects(...command)).at(-1)
    t.true(covers(found, JSON.parse(await text(`weekly.${command[0]}.json`))), JSON.stringify(found))
  }
})

/** The enrolled sites of each release, with the flags of their services and whether they redact. */
const REDACTING = { name: 'b', flags: '--data data/b.jsonl', replace: true }
const ENROLLED = [
  { release: '59cbaf19', round: 3, sites: [REDACTING] },
  { release: '22090865', round: 2, sites: [REDACTING] },
  // Its settings and the files of site c hold e-mail addresses, which have already left and so cause no question.
  {
    release: '17cda4d4',
    round: 2,
    sites: [REDACTING, { name: 'c', flags: '--data data/mail-b.jsonl', replace: false }],
  },
  // Its organizer has undone round 1.
  {
    release: 'd88e9224',
    round: 2,
    sites: [{ name: 'b', flags: '--data data/mail-b.jsonl', replace: false }],
    begins: 'with the untrained model',
  },
]

for (const { release, round, sites, begins = '' } of ENROLLED) {
  test.serial(`the enrolled sites of ${release} train the next round, and redact as before`, async t => {
    await enter(t, release)
    const parent = await storedId('weekly-a')
    const organizer = await storedSite(t, 'weekly-a', 'start', '--round', 'next', '--min-sites', `${sites.length + 1}`)
    // The organizer has another port than it had, which is all that a site is told: it uses its stored ticket.
    const [address] = (await organizer.printed(INVITATION)).split('#')
    const network = ['--bootstrap', address!, '--listen', '/ip4/127.0.0.1/tcp/0']
    for (const { name } of sites) await fixIdentity(`weekly-${name}`, `weekly-${name}`)
    const services = sites.map(({ name, flags }) =>
      spawnMurmur(t, ['join', '--stay', '-d', `weekly-${name}`, ...flags.split(' '), ...network, ...CPU]),
    )
    for (const service of services) await service.object(({ message }) => message === `Joining round ${round}`)
    const printed = Object.values(await organizer.ended).join('\n')
    t.regex(printed, new RegExp(`^Round ${round} begins ${begins}`, 'm'))
    // The organizer of 22090865 is on its own list of enrolled sites.
    t.false(printed.includes(`waiting for ${sites.length + 2} peers`))
    const [, model, partners] = /^model ([0-9a-f]+), shared with (.+)$/m.exec(printed)!
    t.deepEqual(
      partners!.split(', ').sort(),
      sites.map(({ name }) => `site-${name}`),
    )
    for (const [i, { name, replace }] of sites.entries()) {
      await services[i]!.object(({ result }) => Object(result).model?.startsWith(model))
      t.regex(await text(`weekly-${name}/run.yaml`), new RegExp(`^parent: .?${parent}`, 'm'))
      t.like(JSON.parse(await text(`weekly-${name}/own-data.json`)), {
        run: await storedId('weekly-a'),
        reading: { redaction: { replace } },
      })
    }
  })
}

test.serial('the experts of fb77b2c3 evaluate as they did, and its checkpoint of format 3 is verified', async t => {
  await enter(t, 'fb77b2c3')
  const found = (await objects('evaluate', 'experts-a', '--from', 'experts-b', ...CPU)).at(-1)
  t.true(covers(found, JSON.parse(await text('experts.evaluate.json'))), JSON.stringify(found))
  const inspected = await objects('inspect', 'ended/checkpoints/checkpoint-0000000040.safetensors')
  t.like(inspected, [{ run: await storedId('ended') }])
})

for (const file of [[], ['weekly.yaml']]) {
  test.serial(`the next round of fb77b2c3 keeps its settings, from ${file[0] ?? 'the directory'}`, async t => {
    await enter(t, 'fb77b2c3')
    const run = await storedId('weekly-a')
    const flags = ['--round', 'next', '--data', 'data/a.jsonl', '-d', 'weekly-a', ...CPU]
    t.like((await objects('train', ...file, ...flags))[0]?.continues, { run, round: 2, changes: { length: 0 } })
  })
}

for (const [path, stored] of Object.entries({ 'best-a': 'best', 'best-a/checkpoints': 'best-final' })) {
  test.serial(`${path} of 50fed45e evaluates as it did`, async t => {
    await enter(t, '50fed45e')
    const found = (await objects('evaluate', path, '--validation', 'data/held-a.jsonl', ...CPU)).at(-1)
    t.true(covers(found, JSON.parse(await text(`${stored}.evaluate.json`))), JSON.stringify(found))
  })
}

for (const [release, name] of [
  ['50fed45e', 'graphs'],
  ['59cbaf19', 'edition'],
] as const) {
  test.serial(`the experiment of ${release} runs again in its folder, and its CSV files lose no column`, async t => {
    await enter(t, release)
    const columns = (): Promise<string[][]> =>
      Promise.all(
        ['summary', 'records', 'sites'].map(async table =>
          (await text(`${name}/${table}.csv`)).split(/\r?\n/)[0]!.split(','),
        ),
      )
    const before = await columns()
    await murmur('experiment', `${name}/specification.yaml`, '-d', name, '--parallel', '1')
    for (const [i, after] of (await columns()).entries())
      t.deepEqual(new Set(before[i]).difference(new Set(after)), new Set())
  })
}
