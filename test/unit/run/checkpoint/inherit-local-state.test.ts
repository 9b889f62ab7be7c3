import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { sha256Of } from '../../../../src/core/bytes/sha256.ts'
import { random } from '../../../../src/core/math/random.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { SigningKey } from '../../../../src/network/access/signatures.ts'
import { memoryNetwork } from '../../../../src/network/memory.ts'
import { serveAdopted, takeAdopted } from '../../../../src/peer/rounds/adopted-model.ts'
import { announce, readAnnouncement, saveAnnouncement } from '../../../../src/peer/rounds/announcement.ts'
import type { Announcer } from '../../../../src/peer/rounds/announcer.ts'
import { adoptedOf } from '../../../../src/peer/rounds/end-round.ts'
import { followRun } from '../../../../src/peer/rounds/follow-run.ts'
import { restoreExpert } from '../../../../src/peer/starting/setup/first-expert.ts'
import { stateFolderOf, writeCheckpoint } from '../../../../src/run/checkpoint/checkpoint.ts'
import { readExpert, writeExpert } from '../../../../src/run/checkpoint/expert-file.ts'
import { inheritLocalState } from '../../../../src/run/checkpoint/inherit-local-state.ts'
import { type RunPaths, runPaths } from '../../../../src/run/checkpoint/run-directory.ts'
import {
  currentRound,
  readRound,
  type StoredRound,
  writeAdopted,
} from '../../../../src/run/checkpoint/stored-rounds.ts'
import { canonicalSpecification, runId } from '../../../../src/run/specification/run-id.ts'
import type { RunSpecification } from '../../../../src/run/specification/schema.ts'
import { storedYaml } from '../../../../src/run/specification/stored-yaml.ts'
import { serviceToCompare } from '../../../../src/tasks/rounds/follow-rounds.ts'
import { folderWith } from '../../../support/data-files.ts'
import { specificationOfRound } from '../../../support/finished-round.ts'
import { placeRun } from '../../../support/open-run.ts'

const { signal } = new AbortController()
const key = new SigningKey()
const tensors = [{ name: 'q.lora_B.weight', shape: [1, 1], offset: 0, length: 1, shard: 'all' }]
const modelOf = (round: number): string => sha256Of(`${round}`)
const loopFile = (folder: string): string => join(folder, 'local.pt')

/** Ends a round at a site. Its expert and its loop's local tensors are the round's number. */
async function finish(paths: RunPaths, specification: RunSpecification): Promise<void> {
  const { round = 1 } = specification
  const parameters = sharedFloats(1).fill(round)
  const result = {
    model: modelOf(round),
    finalMean: true,
    sharedWith: [],
    notSharedWith: [],
    missing: [],
    remedy: null,
  }
  const owner = { tensors, step: 9, runId: runId(specification), specification: canonicalSpecification(specification) }
  const values = { parameters, optimizer: {}, optimizerAge: 0 }
  const state = { ...owner, ...values, tokens: 0, batches: random(0).save(), progress: { sites: [], done: 1, result } }
  writeFileSync(paths.specification, storedYaml(specification))
  const { path } = await writeCheckpoint(paths.checkpoints, state, { keep: 1 })
  await writeExpert(stateFolderOf(path), values, owner)
  writeFileSync(loopFile(paths.root), `${round}`)
}

const loopStateIn = (folder: string): number | undefined =>
  existsSync(loopFile(folder)) ? Number(readFileSync(loopFile(folder), 'utf8')) : undefined

/** Returns the rounds whose expert and local tensors a site trains its present round from. */
async function startingState(paths: RunPaths): Promise<(number | undefined)[]> {
  const { specification, checkpoint } = (await readRound(paths.root))!
  let round: number | undefined
  const write = async ({ parameters }: { parameters: Float32Array }) => {
    round = parameters[0]
  }
  const trainer = { expert: { write }, layout: { tensors } }
  const resumed = checkpoint ? { step: 0, tokens: 0 } : undefined
  await restoreExpert(trainer as never, { specification, directory: { paths } } as never, resumed, { record() {} })
  return [round, loopStateIn(paths.root)]
}

/** A series of rounds with an organizer and one other site, beside the true tree of their models. */
async function series(t: ExecutionContext) {
  const network = memoryNetwork()
  const open = async (name: string) => {
    const transport = network.transport(name)
    await transport.start()
    t.teardown(() => transport.stop())
    const announcer = { transport, credential: '', judge: async () => true, sites: () => ['organizer'] }
    return { paths: runPaths(folderWith({})), announcer: announcer as unknown as Announcer }
  }
  const organizer = await open('organizer')
  const site = await open('site')
  await serveAdopted(organizer.announcer, organizer.announcer.transport, organizer.paths)
  await site.announcer.transport.dial('/memory/organizer', signal)
  const asked = specificationOfRound(1)
  for (const { paths } of [organizer, site]) await finish(paths, asked)
  const startOf = new Map<number, number>()
  const attended = new Set([1])
  const story: string[] = []
  let last = 1
  let current = 1
  const line = (round: number | undefined): number[] => (round ? [round, ...line(startOf.get(round))] : [])
  const nearestAttended = (round: number) => line(round).find(each => attended.has(each))

  async function adopt(round: number): Promise<void> {
    story.push(`adopt ${round}`)
    current = round
    await writeAdopted(organizer.paths.root, { model: modelOf(round), round: last })
    await announce(organizer.paths, key, await adoptedOf(organizer.paths, last))
  }

  async function train({ trial = false, attends = true } = {}): Promise<void> {
    story.push(`${trial ? 'trial' : 'round'} ${++last}${attends ? '' : ', missed'}`)
    startOf.set(last, current)
    const init = { nextRound: true, trial, attempt: last.toString(16).padStart(16, '0') }
    const { specification } = await placeRun(organizer.paths.root, asked, init)
    t.deepEqual(await startingState(organizer.paths), [current, current], `beginning: ${story}`)
    await finish(organizer.paths, specification)
    if (attends) {
      await followRun(site.paths, specification, { privacy: undefined, key: undefined, isEnrolled: false })
      const expected = nearestAttended(current)
      t.deepEqual(await startingState(site.paths), [expected, expected], `joining: ${story}`)
      await finish(site.paths, specification)
      attended.add(last)
    }
    if (!trial) await adopt(last)
  }

  async function catchUp(): Promise<void> {
    story.push('catch up')
    const announcement = await readAnnouncement(organizer.paths)
    if (announcement) await saveAnnouncement(site.paths, announcement)
    await takeAdopted(site.announcer, site.paths, signal)
    const offered = (await currentRound(site.paths.root))!
    const expert = await readExpert(stateFolderOf(offered.checkpoint), tensors)
    const expected = nearestAttended(current)
    const found = [offered.round, expert?.parameters[0], loopStateIn(offered.directory)]
    t.deepEqual(found, [current, expected, expected], `fetching: ${story}`)
    // Whichever round was in service, the check's reference is one that the current model descends from.
    for (const serving of [undefined, ...[...attended].map(modelOf)]) {
      const service = serving === undefined ? undefined : { serving, considered: serving, failed: [] }
      const reference = (await serviceToCompare(site.paths.root, offered, service)).serving
      const allowed = line(current).slice(serving || current === 1 ? 0 : 1)
      t.true(allowed.map(modelOf).includes(reference), `serving: ${story}`)
    }
  }

  return { train, adopt, catchUp, last: () => last }
}

test('a site that misses an undoing and the two rounds after it does not go on from the undone round', async t => {
  const { train, adopt, catchUp } = await series(t)
  await train()
  await adopt(1)
  await train({ attends: false })
  await train({ attends: false })
  await catchUp()
  await train()
})

test('local state is not taken from a round on another base, nor from any before that', async t => {
  /** Returns the round whose state the last of these rounds begins with. Only the first round has stored any. */
  const inherited = async (...bases: string[]): Promise<number | undefined> => {
    const rounds: StoredRound[] = []
    for (const [i, name] of bases.entries()) {
      const base = { file: 'base', sha256: sha256Of(name), bytes: 1 }
      const specification = { ...specificationOfRound(i + 1), base, ...(i > 0 && { parent: rounds[i - 1]!.run }) }
      const directory = folderWith(i === 0 ? { 'local.pt': '1' } : {})
      const checkpoint = join(directory, 'checkpoint-0000000009.safetensors')
      const stored = { round: i + 1, run: runId(specification), directory, checkpoint, delivered: checkpoint }
      rounds.push({ ...stored, specification } as StoredRound)
    }
    const { specification, directory: folder } = rounds.pop()!
    await inheritLocalState(specification, { rounds, current: rounds.at(-1) }, { folder })
    return loopStateIn(folder)
  }
  t.is(await inherited('small', 'small', 'small'), 1)
  t.is(await inherited('small', 'large'), undefined)
  t.is(await inherited('small', 'large', 'small'), undefined)
})

for (let seed = 0; seed < 12; seed++)
  test(`local state follows the model's descent through the drawn history ${seed}`, async t => {
    const { train, adopt, catchUp, last } = await series(t)
    const stream = random(seed)
    const draw = (count: number): number => stream.shuffle(Array.from({ length: count }, (_, i) => i))[0]!
    for (let week = 0; week < 7; week++) {
      await train({ trial: draw(4) === 0, attends: draw(2) === 0 })
      if (draw(3) === 0) await adopt(1 + draw(last()))
      if (draw(3) === 0) await catchUp()
    }
    await catchUp()
  })
