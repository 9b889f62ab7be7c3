import { MurmurError } from '../../../core/errors.ts'
import { deriveTransport } from '../../../network/derived-transport.ts'
import type { Transport } from '../../../network/transport.ts'
import { runFeatures } from '../../../run/specification/run-features.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'

// The one place that decides what leaves a site in a secure run.

/** A protocol that is not named here is neither answered nor opened, so a new one leaks nothing by default. */
const ALLOWED = new Set([
  // Masked values and the common mean.
  'secure',
  // The common mean, and its scores.
  'candidate',
  // These read `CommonModel.shown`.
  ...['state', 'witness'],
  // No trained values: the run's files, membership, progress and scores.
  ...['run', 'tokenizer', 'tensors', 'layout', 'model', 'partitions', 'resources', 'probe', 'site', 'result'],
])

/** Under all-reduce, parameters and optimizer are made of sums alone: see `SummingAverager` and `CommonStatistics`. */
const ALLOWED_WITH_GRADIENTS = new Set([...ALLOWED, 'optimizer', 'final-mean'])

/** The transport that a site of this run may use. */
export function confined(transport: Transport, run: RunSpecification): Transport {
  if (!runFeatures(run).secure) return transport
  const allowed = runFeatures(run).gradientAveraging ? ALLOWED_WITH_GRADIENTS : ALLOWED
  const isAllowed = (protocol: string): boolean => allowed.has(protocol.split('/')[2] ?? '')
  return deriveTransport(transport, {
    async handle(protocol, handler) {
      if (isAllowed(protocol)) await transport.handle(protocol, handler)
    },
    async open(peer, protocol, ...rest) {
      if (isAllowed(protocol)) return await transport.open(peer, protocol, ...rest)
      throw new MurmurError({ code: 'PROTOCOL_MISMATCH', message: `A secure run does not use ${protocol}` })
    },
  })
}

/** @throws MurmurError `RUN_MISMATCH` */
export function requireSecure(run: RunSpecification): void {
  if (runFeatures(run).secure) return
  const message = `This site asks for secure aggregation, but the run averages unmasked, with ${run.averaging.algorithm}. No update was sent: ask its organizer to start it with --secure or secure=True`
  throw new MurmurError({ code: 'RUN_MISMATCH', message })
}

/** @param options that show the site's current model to others, by flag @throws MurmurError `USAGE` */
export function refuseExposure(run: RunSpecification, options: Record<string, unknown>): void {
  const flag = Object.keys(options).find(name => options[name] !== undefined)
  if (!flag || !runFeatures(run).secure) return
  const message = `${flag} shows this site's own model to others, which secure aggregation is meant to prevent: leave it out`
  throw new MurmurError({ code: 'USAGE', message })
}
