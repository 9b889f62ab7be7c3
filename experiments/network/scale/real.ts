// One process for each peer, on loopback, introduced by a bootstrap node.
import { type ChildProcess, fork } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { createBootstrapNode } from '../../../src/network/libp2p/bootstrap-node.ts'
import type { Cost, Setup } from './setup.ts'

/** Peers that open their trainers at the same time. */
const WAVE = 4

/** For each peer: a new swarm first connects and probes all pairs. */
const SETTLING_MS = 4000

export async function measure(setup: Setup): Promise<Cost[]> {
  await using resources = new AsyncDisposableStack()
  const folder = await mkdtemp(join(tmpdir(), 'murmur-scale-'))
  resources.defer(() => rm(folder, { recursive: true, force: true, maxRetries: 5 }))
  const node = await createBootstrapNode({ listen: ['/ip4/127.0.0.1/tcp/0'] })
  await node.start()
  resources.defer(() => node.stop())
  const shared = { ...setup, bootstrap: node.addresses(), runKey: randomBytes(32).toString('base64') }
  const children: ChildProcess[] = []
  const partitions: number[] = []
  while (children.length < setup.peers) {
    const wave = Array.from({ length: Math.min(WAVE, setup.peers - children.length) }, () => {
      const child = resources.use(fork(join(import.meta.dirname, 'real-peer.ts')))
      return ask<number>(child, { ...shared, directory: join(folder, `${children.push(child)}`) })
    })
    partitions.push(...(await Promise.all(wave)))
  }
  console.log(`Partitions, in order of starting: ${partitions.join(' ')}`)
  await Promise.all(children.map(child => ask(child, 'train')))
  await sleep(Math.max(10_000 * setup.interval, SETTLING_MS * setup.peers))
  return await Promise.all(children.map(child => ask<Cost>(child, 'measure')))
}

function ask<T>(child: ChildProcess, message: object | string): Promise<T> {
  return new Promise((resolve, reject) => {
    child.once('message', answer => resolve(answer as T))
    child.once('exit', code => reject(new Error(`A peer exited with ${code}`)))
    child.send(message)
  })
}
