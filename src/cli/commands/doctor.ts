import type { Command } from 'commander'
import { MurmurError, usage } from '../../core/errors.ts'
import type { Finding } from '../../tasks/doctor/finding.ts'
import type { CommandContext } from '../terminal/context.ts'
import type { Paint, Style } from '../terminal/line.ts'
import { addCommand, type Runner } from './command.ts'

export function addDoctor(program: Command, run: Runner): void {
  addCommand(program, {
    name: 'doctor',
    summary: "Check this machine's backends, or test an invitation",
    description:
      'Checks Node, compute backends, memory, disk and network, and prints a remedy for each problem. Exits with 0 unless training is impossible on this machine or a requested check fails. With an invitation, checks its addresses, whether the path is direct or relayed, its round trip and its rate, and exits with 0 if a member accepts it.',
    examples: [
      ['murmur doctor', 'Check this machine'],
      ['murmur doctor --verify', 'Check that a GPU trains correctly, and how fast'],
      ["murmur doctor '<invitation>'", 'Check the connection to a run'],
      ['murmur doctor https://relay.example.org', 'Check the proxy, certificate and WebSocket on the way to a relay'],
      ['murmur doctor --json | jq .findings', 'Print the findings as JSON'],
    ],
  })
    .option(
      '--verify',
      "Compare a training step on each working backend with the CPU's, and print its speed and a hardware report",
    )
    .argument('[invitation]', "Invitation, or a bootstrap node's URL, to check instead of this machine")
    .action(run(doctor))
}

async function doctor(
  context: CommandContext,
  options: { verify?: boolean },
  invitation: string | undefined,
): Promise<void> {
  if (invitation === undefined) return await showMachine(context, options)
  if (options.verify) throw usage('Expected either --verify or an invitation, got both')
  const { checkInvitation } = await import('../../tasks/doctor/check-invitation.ts')
  const { failure, ...result } = await checkInvitation(context, invitation)
  context.output.result(result, () => render(result.findings, context.output.paint))
  if (failure) throw failure
}

async function showMachine(context: CommandContext, { verify }: { verify?: boolean }): Promise<void> {
  const { findings, steps, report } = await (await import('../../tasks/doctor/check-machine.ts')).checkMachine(
    context,
    verify,
  )
  const broken = findings.filter(({ status, essential }) => essential && status !== 'ok')
  const advice = report ? `\n\nTo report how murmur runs on this hardware, paste this into an issue:\n\n${report}` : ''
  const text = (): string => render(findings, context.output.paint) + advice
  context.output.result({ trainingPossible: broken.length === 0, findings, report }, text)
  requireOk(broken, 'Training is impossible on this machine')
  requireOk(steps, 'Verification failed')
}

function requireOk(findings: readonly Finding[], summary: string): void {
  const names = findings.filter(({ status }) => status !== 'ok').map(({ name }) => name)
  if (names.length > 0)
    throw new MurmurError({ code: 'BACKEND_UNAVAILABLE', message: `${summary}: ${names.join(', ')}` })
}

const marks: Record<Finding['status'], { mark: string; style: Style }> = {
  ok: { mark: 'ok', style: 'good' },
  missing: { mark: 'missing', style: 'faint' },
  problem: { mark: 'problem', style: 'bad' },
}

/** Formats one line per finding, with its remedy on the next. */
function render(findings: readonly Finding[], paint: Paint): string {
  return findings
    .flatMap(({ name, status, found, remedy }) => {
      const { mark, style } = marks[status]
      const line = `${paint(mark.padEnd(8), style)} ${paint(name.padEnd(15), 'strong')} ${found}`
      return remedy ? [line, `${' '.repeat(25)}${paint(`-> ${remedy}`, 'accent')}`] : [line]
    })
    .join('\n')
}
