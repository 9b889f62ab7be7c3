import * as z from 'zod'
import { traitsOf } from '../../core/combinations/algorithms.ts'
import { keyDocumentation } from '../../core/settings/setting.ts'
import type { MembershipInit } from '../../network/membership/membership.ts'
import { runFeatures } from './run-features.ts'

export const heartbeatScope = () =>
  z.enum(['swarm', 'neighbours']).optional().register(keyDocumentation, {
    description:
      'Which peers receive a heartbeat. `neighbours` keeps control traffic constant in a swarm of any size, and skips the final mean. If left out, the whole `swarm`.',
  })

type Run = Parameters<typeof runFeatures>[0] & {
  tokens?: number | undefined
  averaging: { topology?: string | { kind: string } }
  heartbeat: { interval: number; scope?: string | undefined }
}

/**
 * Whether the default interval of a second grows with the swarm. It does not where heartbeats carry what training waits
 * for: token counts, the steps of others, or the hosts of a split model.
 */
function heartbeatGrows(run: Run): boolean {
  const { stages, slices, experts, copies } = runFeatures(run)
  const isUrgent =
    run.tokens !== undefined || run.averaging.algorithm === 'parameter-server' || stages || slices || experts || copies
  return run.heartbeat.interval === 1 && run.heartbeat.scope !== 'neighbours' && !isUrgent
}

/** Returns the settings with which a peer sends heartbeats and detects lost peers in this run. */
export function membershipOf(
  run: Run & { heartbeat: Pick<MembershipInit, 'scope'> & { timeout: number }; limits: { peers: number } },
): Omit<MembershipInit, 'run'> {
  const { interval, timeout, scope } = run.heartbeat
  return {
    heartbeatMs: interval * 1000,
    timeoutMs: timeout * 1000,
    maxPeers: run.limits.peers,
    scope,
    ...(!traitsOf(run.averaging).partialView && { needsAll: true }),
    grows: heartbeatGrows(run),
  }
}

/** Returns what `heartbeat.scope` has to be instead, and why, if the run needs every peer to know every other. */
export function expectedScope(run: Run): string | undefined {
  if (run.heartbeat.scope !== 'neighbours') return undefined
  const { stages, slices, experts, copies } = runFeatures(run)
  const { algorithm, topology } = run.averaging
  const needs = {
    'a budget in `tokens`': run.tokens !== undefined,
    'a model in stages, slices or experts': stages || slices || experts || copies,
    [`\`${algorithm}\` averaging`]: !traitsOf(run.averaging).partialView,
    'a topology other than `random-pairs`': typeof topology === 'object' && topology.kind !== 'random-pairs',
  }
  const need = Object.keys(needs).find(name => needs[name])
  return need && `swarm, as ${need} needs every peer to know all others`
}
