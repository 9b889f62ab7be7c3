import { basename, dirname } from 'node:path'
import { epsilonOf, totalDivergences } from '../../compute/privacy/accountant.ts'
import { isErrorCode } from '../../core/errors.ts'
import type { PersonalDetails } from '../../core/events/personal-details.ts'
import type { PrivacyGuarantee, RunReport } from '../../core/events/run-report.ts'
import { areMany } from '../../core/mesh/spread.ts'
import { roundedGuarantee } from '../../peer/disclosure/guarantee.ts'
import { ACTIVATIONS, type AuditRecord, type Protection } from '../../run/audit/audit-record.ts'
import { readAudit } from '../../run/audit/verify-audit.ts'
import { readPrivacy } from '../../run/checkpoint/privacy-file.ts'
import { ROUNDS, readRunSpecification, runPaths } from '../../run/checkpoint/run-directory.ts'
import { readPersonalDetails } from '../../run/own-data/details-record.ts'
import { runFeatures } from '../../run/specification/run-features.ts'
import { runId } from '../../run/specification/run-id.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'

const MOST_RECIPIENTS = 4096

/** A peer that received something from this site. */
export interface Recipient {
  peer: string
  /** The peer's name, or null if it is not in the report. */
  name: string | null
  /** Whether the peer was a member of the run. A member hears all that travels, also through others. */
  isMember: boolean
  /** The number of exchanges that the peer completed with this site. */
  exchanges: number
  /** The bytes that the peer fetched from this site, in all and by content. `address` is where it fetched them from. */
  fetchedBytes: number
  fetched: Record<string, number>
  address: string | null
  /** The number of the peer's requests that this site's model answered. */
  answers: number
  /** Whether it hosts another stage or slice, and so received activations or their gradients. */
  sawActivations: boolean
}

/** How one site protected its data in a run, and who received something. */
export interface SiteProtection extends Protection {
  /** The site's peer id, or null if its audit log does not tell. */
  id: string | null
  name: string | null
  /** Whether the site shared its losses and metrics in its last session. */
  sharesMetrics: boolean
  isSplit: boolean
  details: PersonalDetails | null
  recipients: Recipient[]
  /** The head of the audit log that names the recipients, and why they may be incomplete. */
  audit: { head: string | null; problem: string | null }
}

/**
 * Reads from a run directory how its site protected its data. Returns undefined if the directory is not one of this
 * run.
 * @throws MurmurError `RECORD_INVALID`, `STORAGE_FAILED`, `FORMAT_TOO_NEW`
 */
export async function readProtection(
  directory: string,
  run: RunSpecification,
  report: RunReport | undefined,
  signal?: AbortSignal,
): Promise<SiteProtection | undefined> {
  const paths = runPaths(directory)
  const stored = await readRunSpecification(paths)
  if (!stored || runId(stored) !== runId(run)) return undefined
  const log = new AuditedRun(runId(run))
  // A site has one log for all of its rounds.
  const isEarlier = basename(dirname(paths.root)) === ROUNDS
  await log.read(isEarlier ? runPaths(dirname(dirname(paths.root))).audit : paths.audit, signal)
  const isLarge = report !== undefined && areMany(report.sites.length)
  // When hundreds join at once, the log names only the first.
  if (isLarge && log.self) for (const { id } of report.sites) if (id !== log.self) log.addMember(id)
  const recipients = [...log.recipients.values()]
  if (isLarge) recipients.sort((a, b) => b.exchanges - a.exchanges || b.fetchedBytes - a.fetchedBytes)
  const row = (peer: string | null) => report?.sites.find(({ id }) => id === peer)
  const { secure, stages, slices, experts } = runFeatures(run)
  return {
    id: log.self,
    name: row(log.self)?.name ?? null,
    masked: Boolean(secure) && report?.sites.length !== 1,
    privacy: (await spentIn(paths.privacy, run, log.privacy)) ?? log.privacy,
    sharesMetrics: !row(log.self)?.withheld,
    isSplit: Boolean(stages || slices || experts),
    details: await detailsIn(directory),
    recipients: recipients.map(each => ({ ...each, name: row(each.peer)?.name ?? null })),
    audit: { head: log.head, problem: log.problem },
  }
}

/**
 * Computes the privacy guarantee from the site's ledger. Unlike the audit log, the ledger also has the steps before a
 * crash. It gives an epsilon for any delta.
 */
async function spentIn(
  path: string,
  { batch }: RunSpecification,
  logged: PrivacyGuarantee | null,
): Promise<PrivacyGuarantee | undefined> {
  const { settings, spent = [] } = (await readPrivacy(path)) ?? {}
  const last = spent.at(-1)
  if (!last) return undefined
  // The default delta is 0.1 / examples. The examples follow from the sampling rate, except at a site with fewer than a
  // batch, which draws them all.
  const delta = settings?.delta ?? ((last.rate === 1 && logged?.delta) || 0.1 / Math.round(batch / last.rate))
  const epsilon = epsilonOf(totalDivergences(spent), delta)
  return roundedGuarantee(Math.max(epsilon, logged?.epsilon ?? 0), delta)
}

/** What an audit log says about the sessions of one run. */
class AuditedRun {
  self: string | null = null
  head: string | null = null
  problem: string | null = null
  privacy: PrivacyGuarantee | null = null
  readonly recipients = new Map<string, Omit<Recipient, 'name'>>()
  readonly #run: string

  constructor(run: string) {
    this.#run = run
  }

  /** Reads the log and checks its hash chain. It leaves the signatures to `murmur audit verify`. */
  async read(path: string, signal: AbortSignal | undefined): Promise<void> {
    let isOfRun = false
    try {
      for await (const { record, hash } of readAudit(path, async () => true)) {
        signal?.throwIfAborted()
        if (record.type === 'session') isOfRun = record.run === this.#run
        if (isOfRun) this.#add(record)
        this.head = hash
      }
      if (!this.self) this.problem = 'has no session of this run'
    } catch (error) {
      if (!isErrorCode(error, 'RECORD_INVALID') && !isErrorCode(error, 'STORAGE_FAILED')) throw error
      this.problem = 'is missing or has been altered'
      this.head = null
    }
  }

  addMember(peer: string): void {
    this.#recipient(peer).isMember = true
  }

  #add(record: AuditRecord): void {
    if ('unlisted' in record && record.unlisted > 0) this.problem = 'had no room for all names'
    switch (record.type) {
      case 'session':
        if (record.continues && !this.head) this.problem = 'no longer has its first records'
        this.self = record.peer
        break
      case 'protection':
        this.privacy = record.privacy ?? this.privacy
        break
      case 'membership':
        for (const { peer } of record.listed) this.addMember(peer)
        break
      case 'exchanges':
        for (const { partner, count } of record.listed) this.#recipient(partner).exchanges += count
        break
      case 'answers':
        for (const { partner, count } of record.listed) this.#recipient(partner).answers += count
        break
      case 'transfers':
        for (const { partner, address, content, bytes } of record.listed)
          if (content === ACTIVATIONS) this.#recipient(partner).sawActivations = true
          else this.#addFetched(Object.assign(this.#recipient(partner), { address }), content, bytes)
    }
  }

  #addFetched(recipient: Omit<Recipient, 'name'>, content: string, bytes: number): void {
    recipient.fetchedBytes += bytes
    recipient.fetched[content] = (recipient.fetched[content] ?? 0) + bytes
  }

  #recipient(peer: string): Omit<Recipient, 'name'> {
    const known = this.recipients.get(peer)
    if (known) return known
    const recipient = {
      peer,
      isMember: false,
      exchanges: 0,
      fetchedBytes: 0,
      fetched: {},
      address: null,
      answers: 0,
      sawActivations: false,
    }
    if (this.recipients.size < MOST_RECIPIENTS) this.recipients.set(peer, recipient)
    else this.problem = `names more than ${MOST_RECIPIENTS} peers`
    return recipient
  }
}

async function detailsIn(directory: string): Promise<PersonalDetails | null> {
  const record = await readPersonalDetails(directory)
  if (!record) return null
  const { runs: _, ...details } = record
  return details
}
