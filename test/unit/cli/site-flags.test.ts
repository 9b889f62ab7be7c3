import { existsSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import type { Command } from 'commander'
import { givenOptions } from '../../../src/cli/commands/command.ts'
import { peerInit } from '../../../src/cli/options/peer-options.ts'
import { overridesOf } from '../../../src/cli/options/setting-options.ts'
import { chosenOptions } from '../../../src/cli/options/site-flags.ts'
import { createProgram } from '../../../src/cli/program.ts'
import { type EnrolOptions, enrolSite } from '../../../src/cli/sessions/enrol-site.ts'
import type { CommandContext } from '../../../src/cli/terminal/context.ts'
import type { Output } from '../../../src/cli/terminal/output.ts'
import { SigningKey } from '../../../src/network/access/signatures.ts'
import { ticketForAll } from '../../../src/network/access/ticket.ts'
import type { JoinInit, StartInit } from '../../../src/peer/launch.ts'
import { bindSite } from '../../../src/peer/rounds/bind-site.ts'
import { enrol } from '../../../src/peer/rounds/enrolment.ts'
import { groupId } from '../../../src/run/access/run-key.ts'
import { type RunPaths, runPaths } from '../../../src/run/checkpoint/run-directory.ts'
import { folderWith } from '../../support/data-files.ts'

// Every flag of `start` and `join` stands in one of these tables, with a value. A new flag fails the first test until it does.

type Init = StartInit & JoinInit
/** Typed by the peer's options, so a flag cannot pass by arriving under a name that the peer does not have. */
type Effect = { [Key in keyof Init]?: Partial<Init[Key]> } | 'closes the gate'

const files = folderWith({ 'names.txt': 'Ishmael\n', 'rules.yaml': '{}\n' })
const [names, rules] = [join(files, 'names.txt'), join(files, 'rules.yaml')]
const ADDRESS = '/ip4/127.0.0.1/tcp/4001'

/** The directory holds these, for scripts and later rounds. */
const OF_SITE: Record<string, Effect> = {
  '--secure': { secure: true },
  '--share-metrics': { shareMetrics: true },
  '--no-share-metrics': { shareMetrics: false },
  '--moments=second': { moments: 'second' },
  '--privacy=epsilon=3': { privacy: { epsilon: 3 } },
  '--redact': { reading: { redaction: { replace: true } } },
  '--no-redact': { reading: { redaction: { replace: false } } },
  [`--redact-names=${names}`]: { reading: { redaction: { replace: true, names } } },
  [`--redact-rules=${rules}`]: { reading: { redaction: { replace: true, rules } } },
  '--name=b': { name: 'b' },
  '--region=north': { region: 'north' },
  '--keep-rounds=2': { keepRounds: 2 },
  [`--listen=${ADDRESS}`]: { network: { listen: [ADDRESS] } },
  [`--announce=${ADDRESS}`]: { network: { announce: [ADDRESS] } },
  [`--bootstrap=${ADDRESS}`]: { network: { bootstrap: [ADDRESS] } },
  '--no-mdns': { network: { mdns: false } },
  '--no-relay': { network: { relay: false } },
  '--allow=127.0.0.2': 'closes the gate',
  '--deny=127.0.0.1': 'closes the gate',
}

/** These reach the peer of the command that has them. */
const OF_PEER: Record<string, Effect> = {
  '--weights=w': { weights: 'w' },
  '--rule=r': { rule: 'r' },
  '--tensorboard=t': { tensorboard: 't' },
  '--migrate': { migrate: true },
  '--partition=1': { partition: 1 },
  '--data=d': { data: ['d'] },
  '--validation=v': { validation: ['v'] },
  '--model=m': { model: resolve('m') },
  '--backend=cpu': { compute: { backend: 'cpu' } },
  '--threads=1': { compute: { threads: 1 } },
  '--strict': { compute: { strict: true } },
  '--precision=mixed': { compute: { precision: 'mixed' } },
  '--micro-batches=2': { compute: { microBatches: 2 } },
  '--memory=1GB': { compute: { memory: 1e9 } },
  '--wait-for=3': { quorum: 3 },
  '--wait-timeout=1m': { waitTimeout: 60 },
  '--wait-for-links': { waitForLinks: true },
  '--linger=7': { linger: 7 },
  '--allow-missing': { allowMissing: true },
  '--no-final-mean': { finalMean: false },
  '--host=stage-1': { experts: ['stage-1'] },
  '--collect': { collect: true },
  '--no-collect': { collect: false },
  '--own-text': { ownText: true },
  '--hours=22-7': { hours: '22-7' },
  '--mains-only': { mainsOnly: true },
  '--cpu-share=50%': { cpuShare: 0.5 },
  '--watts=90': { watts: 90 },
  '--min-sites=3': { minSites: 3 },
  '--trial': { trial: true },
  '--start-over': { startOver: true },
  '--no-start-over': { startOver: false },
  '--public': { public: true },
  '--share-model': { shareModel: true },
  '--share-settings': { shareSettings: true },
  '--accept-exposure': { acceptExposure: true },
  '--no-train': { train: false },
}

/** These set a key of the run, whose settings later rounds inherit. */
const OF_RUN: Record<string, string> = {
  '--secure': 'averaging.secure',
  '--set=data.format=text': 'data.format',
  '--base=b': 'base',
  '--epochs=2': 'epochs',
  '--steps=2': 'steps',
  '--tokens=2': 'tokens',
  '--time=2h': 'time',
  '--early-stopping=2': 'evaluation.patience',
  '--batch=2': 'batch',
  '--learning-rate=2': 'optimizer.learningRate',
  '--seed=2': 'seed',
  '--round=2': 'round',
}

/** The process that trains serves these itself. */
const OF_SERVERS = [
  '--dashboard=0',
  '--dashboard-host=::1',
  '--serve=0',
  '--share',
  '--share-expert',
  '--cors=http://localhost',
  '--web=0',
  '--share-text',
]
/** The command acts on these, whatever trains. */
const OF_COMMAND = ['--json', '--quiet', '--directory=d', '--health=0', '--fail-on-interrupt', '--stay', '--run=x']

const ALL = [...new Set([...[OF_SITE, OF_PEER, OF_RUN].flatMap(Object.keys), ...OF_SERVERS, ...OF_COMMAND])]
const longOf = (flag: string): string => flag.split('=')[0]!

const commandOf = (name: string): Command =>
  createProgram({ run: () => async () => {}, output: {} as Output }).commands.find(each => each.name() === name)!

function flagsOf(name: string): string[] {
  const { options } = commandOf(name)
  return ALL.filter(flag => options.some(({ long }) => long === longOf(flag)))
}

async function parse([name, ...args]: string[], warnings: string[] = []) {
  const command = await commandOf(name!).parseAsync(args, { from: 'user' })
  const output = { line(_: string) {}, warn: (text: string): void => void warnings.push(text) }
  return {
    context: { given: givenOptions(command), output } as unknown as CommandContext,
    options: command.opts<EnrolOptions>(),
  }
}

/** The options of the peer that this command line starts in a directory. */
async function peerOf(paths: RunPaths, ...line: string[]) {
  await using resources = new AsyncDisposableStack()
  const { context, options } = await parse(line)
  const chosen = await chosenOptions(context, options, line[0] === 'join' ? 'joiner' : 'founder')
  const external = line[0] === 'bridge' ? {} : undefined
  const { init, save } = await bindSite(paths, { ...peerInit(options, paths.root), chosen, external }, resources)
  await save()
  return init
}

const key = new SigningKey()
const group = groupId(key.publicKey)
const invitation = { address: ADDRESS, run: group, ticket: ticketForAll(key, group) }
const newPaths = (): RunPaths => runPaths(folderWith({}))

/** @returns its warnings */
async function stay(paths: RunPaths, ...flags: string[]): Promise<string[]> {
  await using resources = new AsyncDisposableStack()
  const warnings: string[] = []
  const { context, options } = await parse(['join', '--stay', ...flags], warnings)
  await enrolSite(context, options, { paths, invitation }, resources)
  return warnings
}

function arrives(t: ExecutionContext, flag: string, init: Pick<Init, 'admission'>): void {
  const effect = OF_SITE[flag] ?? OF_PEER[flag]
  const request = { kind: 'stream', peer: 'p', address: ADDRESS, protocol: 'x' } as const
  if (effect === 'closes the gate') t.false(init.admission?.admits(request), flag)
  else if (effect) t.like(init, effect, flag)
  else t.fail(`${flag} is neither passed on nor refused`)
}

/** A refusal must name the flag, and leave no enrolment behind. */
async function isRefused(t: ExecutionContext, paths: RunPaths, flag: string, ...more: string[]): Promise<boolean> {
  const outcome = await stay(paths, flag, ...more).catch((error: Error) => error)
  if (!(outcome instanceof Error)) return false
  t.true(outcome.message.includes(longOf(flag)), `${flag}: ${outcome.message}`)
  t.false(existsSync(join(paths.root, 'enrolment.json')), flag)
  return true
}

test('the tables have every flag of start and join', t => {
  const declared = ['start', 'join'].flatMap(name => commandOf(name).options.map(({ long }) => long))
  t.deepEqual([...new Set(declared).symmetricDifference(new Set(ALL.map(longOf)))], [])
})

for (const name of ['start', 'join'])
  test(`the flags of ${name} reach its peer or its run`, async t => {
    for (const flag of flagsOf(name)) {
      if (OF_SITE[flag] ?? OF_PEER[flag]) arrives(t, flag, await peerOf(newPaths(), name, flag))
      if (OF_RUN[flag]) t.is(overridesOf((await parse([name, flag])).options).at(-1)?.key, OF_RUN[flag])
    }
  })

test("with --stay, a flag reaches the process of each round or is refused, and the site's own need no repeating", async t => {
  const refused: string[] = []
  for (const flag of flagsOf('join')) {
    const paths = newPaths()
    if (await isRefused(t, paths, flag)) refused.push(longOf(flag))
    else if (OF_PEER[flag]) arrives(t, flag, await peerOf(paths, 'join', '--stay', flag))
    else if (OF_SITE[flag]) {
      await stay(paths)
      for (const later of ['join', 'start']) arrives(t, flag, await peerOf(paths, later))
    }
  }
  // Not every machine can tell whether it is on mains power.
  t.deepEqual(
    refused.filter(flag => flag !== '--mains-only'),
    ['--no-train', '--serve', '--share', '--cors', '--web', '--share-text'],
  )
})

test("with --run, a flag reaches the script's peer or is refused", async t => {
  // `join --stay` migrates the directory itself, before the script runs.
  for (const flag of flagsOf('join').filter(each => ![...OF_COMMAND, '--migrate'].includes(each))) {
    const paths = newPaths()
    if (await isRefused(t, paths, flag, '--run=x'))
      t.true(!OF_SITE[flag] || /^--(privacy|(no-)?redact)/.test(flag), flag)
    else arrives(t, flag, await peerOf(paths, 'bridge'))
  }
})

test("the organizer's later rounds have the options of its first, also if that began by hand", async t => {
  for (const flag of flagsOf('start').filter(each => OF_SITE[each] && !OF_RUN[each])) {
    const paths = newPaths()
    await peerOf(paths, 'start', flag)
    await enrol(paths)
    for (const _ of [2, 3]) arrives(t, flag, await peerOf(paths, 'start', '--round=next'))
  }
})

test('a script can add to the protections of its directory, and only a command can lift one', async t => {
  const paths = newPaths()
  await stay(paths, '--no-share-metrics', '--moments=second', '--run=x')
  t.like(await peerOf(paths, 'bridge', '--share-metrics', '--moments=both'), { shareMetrics: false, moments: 'second' })
  t.like(await peerOf(paths, 'bridge', '--moments=none'), { moments: 'none' })
  await stay(paths, '--share-metrics', '--run=x')
  t.like(await peerOf(paths, 'bridge'), { shareMetrics: true, moments: 'second' })
  await stay(paths, '--redact')
  await t.throwsAsync(stay(paths, '--run=x'), { message: /asks for redaction/ })
})

test('an enrolled site refuses a flag that its script cannot take', async t => {
  const paths = newPaths()
  await enrol(paths, invitation)
  await t.throwsAsync(stay(paths, '--run=x', '--data=d'), { message: /cannot be given --data/ })
  await t.throwsAsync(stay(paths, '--run=x', '--privacy=epsilon=3'), { message: /cannot be given --privacy/ })
})

test('a site that joins by hand keeps its name and its metrics, but not its network', async t => {
  const paths = newPaths()
  await peerOf(paths, 'join', '--name=b', '--no-share-metrics', '--no-relay')
  t.like(await peerOf(paths, 'join'), { name: 'b', shareMetrics: false, network: { relay: true } })
})

test('a misspelt option in the file is named, not skipped', async t => {
  const paths = newPaths()
  writeFileSync(join(paths.root, 'site.json'), '{"secur": true}')
  await t.throwsAsync(peerOf(paths, 'join'), { code: 'RECORD_INVALID', message: /secur/ })
})
