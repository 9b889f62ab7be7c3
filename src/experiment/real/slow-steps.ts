// Runs inside each peer of a real cell, before murmur does, and makes its machine as slow as the cell's `compute` says.
// murmur itself knows nothing of it. The URL of this module names the file of the peer's step times.
import { readFileSync } from 'node:fs'
import { isMainThread } from 'node:worker_threads'
import type { StepTimes } from './step-times.ts'

// Steps are made in a thread, which loads this module too.
if (!isMainThread) {
  const { HostReplica } = await import('../../compute/replica/host-replica.ts')
  const { systemClock: clock } = await import('../../core/time/clock.ts')
  const path = new URL(import.meta.url).searchParams.get('times')!
  const { base, factors } = JSON.parse(readFileSync(path, 'utf8')) as StepTimes
  const { update } = HostReplica.prototype
  let [steps, computedMs] = [0, 0]
  // The delay comes first, so that partners can read the parameters meanwhile, as they can while a gradient is computed.
  // It therefore goes by the step before, but not by the first, which warms up.
  HostReplica.prototype.update = async function (batch, init) {
    await clock.sleep(Math.max(base, computedMs) * factors[steps++ % factors.length]! - computedMs)
    let begun = clock.now()
    const reduce: typeof init.reduce = async gradient => {
      const waiting = clock.now()
      await init.reduce!(gradient)
      begun += clock.now() - waiting
    }
    const report = await update.call(this, batch, { ...init, reduce: init.reduce && reduce })
    if (steps > 1) computedMs = clock.now() - begun
    return report
  }
}
