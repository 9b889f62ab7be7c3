import { Option } from 'commander'
import type { Probes } from '../../http/probes.ts'
import type { Output } from '../terminal/output.ts'
import { type Address, address, duration } from './arguments.ts'

/** The longest --wait-timeout, in seconds. Timers overflow after 24.8 days. */
const LONGEST_WAIT_S = 24 * 86_400

export function healthOption(): Option {
  return new Option(
    '--health <address>',
    'Serve the probes /healthz and /readyz without a key, on a port or host:port',
  ).argParser(address)
}

export function waitTimeoutOption(description: string): Option {
  return new Option('--wait-timeout <time>', description).argParser(text => Math.min(duration(text), LONGEST_WAIT_S))
}

export function failOnInterruptOption(): Option {
  const description = 'Exit with 50 instead of 0 after a signal, so that a scheduler does not treat the run as finished'
  return new Option('--fail-on-interrupt', description)
}

/** Serves `--health` until `resources` are disposed of. @throws MurmurError `PORT_IN_USE` */
export async function openProbes(
  { output, signal }: { output: Output; signal: AbortSignal },
  { host, port = 0 }: Address,
  resources: AsyncDisposableStack,
): Promise<Probes> {
  const { Probes } = await import('../../http/probes.ts')
  const probes = new Probes({ host, port }, signal)
  const served = await probes.server.start()
  resources.defer(() => probes.server.stop())
  output.event({ type: 'probes', ...served })
  output.line(`Probes at ${served.url}healthz and /readyz`)
  return probes
}
