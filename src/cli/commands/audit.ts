import type { Command } from 'commander'
import type { AuditEntry } from '../../run/audit/verify-audit.ts'
import { formatCount } from '../../tasks/format.ts'
import type { CommandContext } from '../terminal/context.ts'
import { addCommand, type Runner } from './command.ts'

/** Adds `murmur audit`, with its subcommands `verify` and `show`. */
export function addAudit(program: Command, run: Runner): void {
  const audit = program
    .command('audit')
    .helpCommand(false)
    .summary('Show or verify who took part in a run')
    .description(
      'Each peer keeps a chain of signed records in its run directory: sessions, members, exchanges and hashes of checkpoints.',
    )
  addVerify(audit, run)
  addShow(audit, run)
}

function addVerify(audit: Command, run: Runner): void {
  addCommand(audit, {
    name: 'verify',
    summary: 'Check that no record was changed, removed or reordered',
    description:
      'Prints the head of the hash chain. Store it elsewhere and pass it later as --head, which is the only way to detect a truncated log.',
    examples: [
      ['murmur audit verify runs/murmuration', 'Check all records and signatures'],
      [
        'murmur audit verify runs/murmuration --head 5f0c...',
        'Also check that the log still contains a head that you stored',
      ],
    ],
  })
    .argument('<directory>', 'Run directory')
    .option('--head <hash>', 'Head of the chain, as printed by an earlier check')
    .action(run(verify))
}

function addShow(audit: Command, run: Runner): void {
  addCommand(audit, {
    name: 'show',
    summary: 'Verify and print each record',
    examples: [
      ['murmur audit show runs/murmuration', 'Print a line for each record'],
      ['murmur audit show runs/murmuration --json', 'Print the full records'],
    ],
  })
    .argument('<directory>', 'Run directory')
    .action(run(show))
}

async function verify({ output }: CommandContext, { head }: { head?: string }, directory: string): Promise<void> {
  const { path, isSignedBy, verifyAudit } = await open(directory)
  const found = await verifyAudit(path, isSignedBy, head)
  output.result(found, () => {
    const unsigned = found.records - found.signed
    const signed = found.peers.length > 0 ? `signed by ${found.peers.join(', ')}` : 'without a signature'
    const rest = unsigned > 0 && found.signed > 0 ? `, except for the last ${unsigned}` : ''
    const earlier = found.continues ? `\nearlier records, up to ${found.continues}, are no longer here` : ''
    return `${formatCount(found.records)} records are intact, ${signed}${rest}${earlier}\nhead ${found.head}`
  })
}

async function show({ output, signal }: CommandContext, _: object, directory: string): Promise<void> {
  const { path, isSignedBy, readAudit } = await open(directory)
  for await (const entry of readAudit(path, isSignedBy)) {
    signal.throwIfAborted()
    output.result(entry.record, () => describe(entry))
  }
}

async function open(directory: string) {
  const { runPaths } = await import('../../run/checkpoint/run-directory.ts')
  const { isSignedBy } = await import('../../network/libp2p/identity.ts')
  const { readAudit, verifyAudit } = await import('../../run/audit/verify-audit.ts')
  return { path: runPaths(directory).audit, isSignedBy, readAudit, verifyAudit }
}

function describe({ record }: AuditEntry): string {
  const { previous: _, time, type, ...rest } = record
  return `${new Date(time).toISOString()} ${type} ${JSON.stringify(rest)}`
}
