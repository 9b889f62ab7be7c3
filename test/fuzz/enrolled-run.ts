import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { type Random, random } from '../../src/core/math/random.ts'
import { systemClock as clock } from '../../src/core/time/clock.ts'
import { withDeadline } from '../../src/core/time/deadline.ts'
import { KEY_BYTES, SigningKey } from '../../src/network/access/signatures.ts'
import { ticketForOne } from '../../src/network/access/ticket.ts'
import { memoryNetwork } from '../../src/network/memory.ts'
import type { Transport } from '../../src/network/transport.ts'
import { describeAdopted, serveAdopted, takeAdopted } from '../../src/peer/rounds/adopted-model.ts'
import { announce, readAnnouncement } from '../../src/peer/rounds/announcement.ts'
import { Announcer } from '../../src/peer/rounds/announcer.ts'
import { Attendance } from '../../src/peer/rounds/attendance.ts'
import { noteEnrolledSite, readEnrolledSites } from '../../src/peer/rounds/enrolled-sites.ts'
import { readAdmission } from '../../src/peer/rounds/enrolment.ts'
import { resultOf } from '../../src/peer/rounds/round-result.ts'
import { refusing } from '../../src/peer/rounds/site-state.ts'
import { UNMASKED } from '../../src/peer/rounds/terms.ts'
import { groupId } from '../../src/run/access/run-key.ts'
import { readCheckpoint } from '../../src/run/checkpoint/checkpoint.ts'
import { type RunPaths, runPaths } from '../../src/run/checkpoint/run-directory.ts'
import { currentRound, finishedRound } from '../../src/run/checkpoint/stored-rounds.ts'
import { writeRound } from '../support/finished-round.ts'
import { until } from '../support/until.ts'
import { Mutator } from './mutator.ts'
import { lying, Stranger } from './strangers.ts'
import { type RunInit, requireRecordable, watchStreams } from './swarm-run.ts'

const KEY = new SigningKey(Buffer.alloc(KEY_BYTES, 3))
const NEXT_RUN = '3'.repeat(32)

/** Real milliseconds after which a visit counts as hung: these sites keep their state in files. */
const PATIENCE = 120_000

/** A credential names its peer, so an attacker has to be a member whose messages were recorded. */
const [ORGANIZER, LIAR, REPLAYER] = ['organizer', 'liar', 'replayer']

interface Site extends AsyncDisposable {
  paths: RunPaths
  announcer: Announcer
}

/**
 * Enrolled sites between two rounds: they pass on an announcement, fetch the model of a round that they missed, and refuse the next.
 * Under attack they must believe only what the key has signed, and the organizer must still serve an honest site afterwards.
 * @returns number of messages that attackers have changed
 * @throws Error that says what went wrong
 */
export async function runEnrolled(folder: string, init: RunInit): Promise<number> {
  const root = await mkdtemp(join(folder, 'enrolled-'))
  try {
    return await new EnrolledRun(root, init).run()
  } finally {
    await rm(root, { recursive: true })
  }
}

class EnrolledRun {
  readonly #network = memoryNetwork()
  readonly #root: string
  readonly #init: RunInit
  readonly #random: Random
  readonly #answering: string[] = []
  #announced = ''
  #changed = 0

  constructor(root: string, init: RunInit) {
    this.#root = root
    this.#init = init
    this.#random = random(init.seed)
  }

  async run(): Promise<number> {
    await using organizer = await this.#site(ORGANIZER, 2)
    await this.#announce(organizer.paths)
    await (this.#init.attack ? this.#attack() : this.#converse())
    await soon('the end of all streams', () => until(async () => this.#answering.length === 0))
    await using late = await this.#site('late', 1, ORGANIZER)
    if (!(await this.#catchUp(late)) || !(await readAdmission(late.paths, NEXT_RUN)))
      throw new Error('An honest site was not served afterwards')
    await this.#check(organizer)
    return this.#changed
  }

  async #announce(paths: RunPaths): Promise<void> {
    const [deadline, adopted] = [8e12, await describeAdopted(await finishedRound(paths.root, 2), 2)]
    const round = { number: 3, run: NEXT_RUN, specification: '', addresses: [], deadline, minimum: 1, isOver: false }
    await announce(paths, KEY, { round, adopted })
    this.#announced = (await readAnnouncement(paths))!.text
  }

  /** The later attacker both asks and answers. */
  async #converse(): Promise<void> {
    await using member = await this.#site(REPLAYER, 1, ORGANIZER)
    await this.#catchUp(member)
    await using other = await this.#site('other', 1, REPLAYER)
    await this.#catchUp(other)
  }

  /** One member replays changed messages. Another lies to one site after the other that has nobody else to ask. */
  async #attack(): Promise<void> {
    const { corpus, messages } = this.#init.attack!
    await using liar = await this.#site(LIAR, 2)
    await this.#announce(liar.paths)
    const transport = this.#network.transport(REPLAYER)
    await transport.start()
    await soon('dialling', signal => transport.dial(`/memory/${ORGANIZER}`, signal))
    const replayer = new Stranger({ transport, corpus, clock, ...this.#attacker(REPLAYER) })
    // Replays are far quicker than visits, and would use up all messages.
    await replayer.run([ORGANIZER], () => this.#changed >= 0.8 * messages)
    await transport.stop()
    for (let visit = 0; this.#changed < messages; visit++) {
      await using site = await this.#site(`site-${visit}`, 1, LIAR)
      await this.#catchUp(site)
    }
  }

  #attacker(id: string) {
    const own = this.#random.fork(id)
    const mutator = new Mutator(own.fork('mutations'), this.#init.attack!.corpus.pieces())
    return { random: own, mutator, onChanged: () => this.#changed++ }
  }

  /** @returns whether it has fetched the model */
  async #catchUp(site: Site): Promise<boolean> {
    const { announcer, paths } = site
    const { transport } = announcer
    const fetched = await soon(`the visit of ${transport.id}`, async signal => {
      // The first question brings the announcement, and the second the ticket.
      for (let question = 0; question < 2; question++) await announcer.hear(PATIENCE, signal)
      return await takeAdopted(announcer, paths, signal)
    })
    await this.#check(site)
    return fetched === 2
  }

  async #check({ announcer, paths }: Site): Promise<void> {
    const { id } = announcer.transport
    const { text = this.#announced, isDisputed } = (await readAnnouncement(paths)) ?? {}
    if (text !== this.#announced || isDisputed) throw new Error(`${id} believed the announcement ${text}`)
    if (announcer.removed) throw new Error(`${id} believed that it was removed`)
    const { round, checkpoint } = (await currentRound(paths.root))!
    const { parameters } = (await readCheckpoint(checkpoint)).state
    if (parameters.some((value, i) => value !== round + i)) throw new Error(`${id} believed another model`)
    const attendance = new Attendance(clock, { sequence: 1, waitFor: 1, minSites: 1, awaitsConsent: false }, 0)
    attendance.update(await readEnrolledSites(paths), announcer.heard(), {
      record: event => requireRecordable(id, event),
    })
  }

  /** @param round the one that it has finished @param knows the only site whose address it has */
  async #site(name: string, round: number, knows?: string): Promise<Site> {
    const paths = runPaths(join(this.#root, name))
    await writeRound(paths, round)
    const transport = this.#transportOf(name)
    await transport.start()
    const group = groupId(KEY.publicKey)
    const enrolment = {
      group,
      publicKey: KEY.publicKey,
      key: knows ? undefined : KEY,
      addresses: knows ? [`/memory/${knows}`] : [],
      ticketOf: (peer: string) => ticketForOne(KEY, group, peer),
    }
    const gone = { peer: 'gone', name: 'gone', serial: '', seenAt: 0 }
    await noteEnrolledSite(paths, knows ? gone : { ...gone, departure: 'AAAA' })
    const finished = await resultOf(await finishedRound(paths.root, round))
    const state = () => (knows ? refusing([UNMASKED], 1) : ({ kind: 'failed', code: 'DATA_INVALID' } as const))
    const announcer = new Announcer({ transport, clock }, { paths, enrolment, name, state, finished })
    await serveAdopted(announcer, transport, paths)
    await announcer.start()
    const dispose = async () => {
      await announcer[Symbol.asyncDispose]()
      await transport.stop()
    }
    return { paths, announcer, [Symbol.asyncDispose]: dispose }
  }

  #transportOf(name: string): Transport {
    const transport = this.#network.transport(name)
    if (this.#init.record) return this.#init.record.record(transport)
    return name === LIAR ? lying(transport, this.#attacker(LIAR)) : watchStreams(transport, this.#answering)
  }
}

const soon = <T>(what: string, task: (signal: AbortSignal) => Promise<T>): Promise<T> =>
  withDeadline(clock, PATIENCE, what, undefined, task)
