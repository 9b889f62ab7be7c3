import { availableParallelism, cpus, release, totalmem } from 'node:os'
import { isWheel } from '../../core/distribution.ts'
import { version } from '../../core/version.ts'
import type { TaskContext } from '../context.ts'
import { formatBytes } from '../format.ts'
import { pytorchFinding, verifyBackends, verifyPytorch } from './check-backends.ts'
import type { Finding } from './finding.ts'
import { probeCompute } from './probe-backends.ts'
import { probeMachine, probeNode } from './probe-machine.ts'
import { probeNetwork } from './probe-network.ts'

/** @param verify whether to also compare training steps on each backend with a reference, which gives `steps` and `report` */
export async function checkMachine(
  context: TaskContext,
  verify = false,
): Promise<{ findings: Finding[]; steps: Finding[]; report: string | undefined }> {
  const { signal } = context
  const [pytorch, node, compute, machine, network] = await Promise.all([
    pytorchFinding(signal),
    probeNode(signal),
    probeCompute(signal),
    probeMachine(signal),
    probeNetwork(signal),
  ])
  const steps = verify ? await verifyBackends(compute.probes, context) : []
  if (verify && (pytorch.status === 'ok' || isWheel)) steps.push(...(await verifyPytorch(context)))
  const ofHardware = [...compute.findings, pytorch, ...steps]
  return {
    findings: [...node, ...ofHardware, ...machine, ...network],
    steps,
    report: verify ? hardwareReport(ofHardware) : undefined,
  }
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
