import { detailCountText, type PersonalDetails, placeholdersText } from '../../core/events/personal-details.ts'
import type { PrivacyGuarantee } from '../../core/events/run-report.ts'
import { ALL_PEERS } from '../../core/events/telemetry.ts'
import { CATEGORIES, type CategoryName, maySend } from '../../core/mesh/disclosure-categories.ts'
import { formatBytes, printable, shortPeer } from '../format.ts'
import type { Recipient, SiteProtection } from './site-protection.ts'

const MOST_SHOWN = 32

/** The words for what a transfer carried, where they differ from its name in the audit log. */
const CONTENTS = new Map([
  ['samples', 'samples of the parameters'],
  ['expert', 'experts'],
  ['optimizer', "the optimizer's state"],
  ['base', 'the base model or teacher'],
])

type Fact = [name: string, value: string]

/** One site's data protection statement, which is a section of the report. */
export interface Statement {
  title: string
  facts: Fact[]
}

export const maskingText = (masked: boolean): string =>
  masked ? 'On: updates were masked, and other sites saw only sums.' : 'Off: updates were not masked.'

export const guaranteeText = ({ epsilon, delta }: PrivacyGuarantee): string =>
  epsilon === null
    ? "epsilon and delta are known only to the site's own training loop"
    : `epsilon ${epsilon}, delta ${delta}`

/**
 * Puts into words how a site protected its data, and who received what.
 * @param isInternal false for a page that is sent on, which must not tell what there is to extract from the model
 */
export function statementOf(site: SiteProtection, { isInternal }: { isInternal: boolean }): Statement {
  const { privacy, audit } = site
  const facts: Fact[] = [
    ...detailFacts(site.details, isInternal),
    ['Secure aggregation', maskingText(site.masked)],
    [
      'Differential privacy',
      privacy
        ? `On: ${guaranteeText(privacy)}. It covers one training example, and no validation data.`
        : 'Off: no epsilon bounds what the model reveals of an example.',
    ],
    ...recipientFacts(site, isInternal),
    ['Not recorded', 'Downloads under --share-text, requests to the HTTP API, exports and copies of files.'],
  ]
  if (isInternal) facts.push(['Internal', 'This statement is for this site alone: do not send it on.'])
  if (audit.head) facts.push(['Audit log head', audit.head])
  return { title: `Data protection at ${site.name ?? 'this site'}`, facts }
}

export function statementText({ title, facts }: Statement): string {
  const width = Math.max(...facts.map(([name]) => name.length))
  return ['', `${title}:`, ...facts.map(([name, value]) => `  ${name.padEnd(width)}  ${value}`)]
    .map(printable)
    .join('\n')
}

function detailFacts(details: PersonalDetails | null, isInternal: boolean): Fact[] {
  if (!details) return [['Personal details', 'The data was not scanned.']]
  if (!isInternal) return [['Personal details', 'The findings stay at the site: --internal adds them to this page.']]
  const { replaced, trainedUnredacted, namesChecked, completed } = details
  const found = Object.entries(details.found).map(([kind, count]) => detailCountText(kind, count))
  const scan = `${found.join(', ') || 'None'} found. ${namesChecked ? 'The scan can miss some.' : 'The scan can miss some, and did not look for names.'}`
  if (found.length === 0) return [['Personal details', scan]]
  const late = trainedUnredacted ? ', but earlier steps trained on the originals' : ''
  const inAnswers = placeholdersText(details)
  const base = typeof completed?.base === 'number' ? `, and its base ${completed.base}` : ''
  return [
    ['Personal details', scan],
    ['Replaced', replaced ? `Yes, by placeholders${late}.` : 'No.'],
    ...(inAnswers ? [['Answers', `${inAnswers}.`] satisfies Fact] : []),
    [
      'Memorization',
      completed
        ? `Of ${completed.of} details, the model completes ${completed.model}${base}.`
        : 'Not checked: run `murmur evaluate <run directory> --personal-details`.',
    ],
  ]
}

function recipientFacts(site: SiteProtection, isInternal: boolean): Fact[] {
  const { recipients, audit, privacy, sharesMetrics, isSplit } = site
  const direct = recipients.filter(each => each.exchanges + each.fetchedBytes + each.answers > 0 || each.sawActivations)
  const shown = recipients.length > MOST_SHOWN ? direct.slice(0, MOST_SHOWN) : recipients
  const lines = shown.map(each => recipientText(each, isInternal))
  if (recipients.length > shown.length)
    lines.push(`${recipients.length - shown.length} more: see \`murmur report --json --internal\`.`)
  if (audit.problem) lines.push(`There may be others: the audit log ${audit.problem}.`)
  if (lines.length === 0) return [['Recipients', 'None in this run.']]
  // Two categories are left out: answers are counted for each recipient, and no record tells who read the files of
  // --share-text.
  const names = (Object.keys(CATEGORIES) as CategoryName[]).filter(name =>
    name === 'activations' ? isSplit : name !== 'files' && name !== 'inference',
  )
  const groups = Map.groupBy(names, name => {
    if (!maySend(name, { isPrivate: privacy !== null, sharesMetrics })) return 'Withheld'
    return privacy && CATEGORIES[name].whenPrivate === 'noised' ? 'Sent with noise' : 'Open to members'
  })
  return [
    ...lines.map((line, i): Fact => [i === 0 ? 'Recipients' : '', line]),
    ...Array.from(
      groups,
      ([label, group]): Fact => [label, `${group.map(name => CATEGORIES[name].title).join('. ')}.`],
    ),
  ]
}

function recipientText(
  { peer, name, isMember, exchanges, fetched, address, answers, sawActivations }: Recipient,
  isInternal: boolean,
): string {
  const counted = (count: number, noun: string) => count > 0 && `${count} ${noun}${count === 1 ? '' : 's'}`
  if (peer === ALL_PEERS) return `Any member that subscribed through gossipsub: ${counted(exchanges, 'publication')}.`
  const amounts = Object.entries(fetched).map(
    ([content, bytes]) => `${formatBytes(bytes)} of ${CONTENTS.get(content) ?? content}`,
  )
  const received = [
    isMember && 'member',
    counted(exchanges, 'exchange'),
    amounts.length > 0 && `fetched ${amounts.join(' and ')}${isInternal && address ? ` to ${address}` : ''}`,
    counted(answers, 'generated answer'),
    sawActivations && 'received activations and gradients, which can reveal the text',
  ]
  return `${name ?? 'Peer'} (${shortPeer(peer)}): ${received.filter(Boolean).join(', ')}.`
}
