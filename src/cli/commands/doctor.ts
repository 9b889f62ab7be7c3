import { availableParallelism, cpus, release, totalmem } from 'node:os'
import type { Command } from 'commander'
import { isWheel } from '../../core/distribution.ts'
import { MurmurError } from '../../core/errors.ts'
import { version } from '../../core/version.ts'
import { addCommand, type CommandContext, type Runner } from '../command.ts'
import type { Finding } from '../doctor/finding.ts'
import { formatBytes } from '../format.ts'
import type { Paint, Style } from '../paint.ts'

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
  if (invitation === undefined) return await checkMachine(context, options)
  if (options.verify)
    throw new MurmurError({ code: 'USAGE', message: 'Expected either --verify or an invitation, got both' })
  const { checkInvitation } = await import('../doctor/check-invitation.ts')
  await checkInvitation(context, invitation, findings => render(findings, context.output.paint))
}

async function checkMachine(context: CommandContext, { verify }: { verify?: boolean }): Promise<void> {
  const { output, signal } = context
  const { pytorchFinding, verifyPytorch } = await import('../doctor/check-pytorch.ts')
  const [pytorch, node, compute, machine, network] = await Promise.all([
    pytorchFinding(signal),
    import('../doctor/probe-node.ts').then(({ probeNode }) => probeNode(signal)),
    import('../doctor/probe-backends.ts').then(({ probeCompute }) => probeCompute(signal)),
    import('../doctor/probe-machine.ts').then(({ probeMachine }) => probeMachine(signal)),
    import('../doctor/probe-network.ts').then(({ probeNetwork }) => probeNetwork(signal)),
  ])
  const { verifyBackends } = await import('../doctor/verify-backends.ts')
  const steps = verify ? await verifyBackends(compute.probes, context) : []
  if (verify && (pytorch.status === 'ok' || isWheel)) steps.push(...(await verifyPytorch(context)))
  const report = verify ? hardwareReport([...compute.findings, pytorch, ...steps]) : undefined
  const findings = [...node, ...compute.findings, pytorch, ...steps, ...machine, ...network]
  const broken = findings.filter(({ status, essential }) => essential && status !== 'ok')
  output.result(
    { trainingPossible: broken.length === 0, findings, report },
    () =>
      render(findings, output.paint) +
      (report ? `\n\nTo report how murmur runs on this hardware, paste this into an issue:\n\n${report}` : ''),
  )
  requireOk(broken, 'Training is impossible on this machine')
  requireOk(steps, 'Verification failed')
}

/**
 * Formats findings as Markdown for a hardware report. The network's findings are left out, because they name addresses.
 */
function hardwareReport(findings: readonly Finding[]): string {
  const lines = findings
    .filter(({ status }) => status !== 'missing')
    .map(({ name, status, found }) => `${name}: ${status}, ${found}`)
  const software = `murmur ${version()}, Node ${process.versions.node}, ${process.platform} ${release()} ${process.arch}`
  const machine = `${cpus()[0]?.model ?? 'unknown processor'}, ${availableParallelism()} cores, ${formatBytes(totalmem())}`
  return ['```text', software, machine, ...lines, '```'].join('\n')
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
