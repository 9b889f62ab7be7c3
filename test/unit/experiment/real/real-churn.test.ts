import test from 'ava'
import { VirtualTime } from '../../../../src/core/time/virtual-time.ts'
import type { Life } from '../../../../src/experiment/processes/lives.ts'
import { RealChurn } from '../../../../src/experiment/real/real-churn.ts'
import { experimentOf } from '../../../support/small-experiments.ts'

/** Runs two sites, whose processes take 3 s to start and then train until `endMs`. The second dies once, for 5 s. */
async function live(endMs: number) {
  const time = new VirtualTime()
  const churn = { up: 1, down: 5, share: 0, firstDeath: 2 }
  const [settings] = experimentOf({ peers: 2, churn }).treatments[0]!.candidates
  const lives = new RealChurn(time, settings!, { seed: 1, samples: 1, timeLimit: 100 }, new AbortController().signal)
  const starts: number[] = []
  const process = async ({ isRestart, killed, onStep }: Life): Promise<string> => {
    if (isRestart) starts.push(time.now())
    const train = async (): Promise<void> => {
      await time.sleep(3000, killed)
      onStep()
      await time.sleep(endMs - time.now(), killed)
    }
    return await train().then(
      () => 'ended',
      () => 'killed',
    )
  }
  const began = time.date()
  const ends = await time.run(Promise.all([0, 1].map(site => lives.live(site, process))))
  return { ends, starts, down: [4, 6, 12, 14].filter(second => lives.isDown(1, began + 1000 * second)) }
}

test('a site is up for its time after its first step, and down until it makes the next', async t => {
  t.deepEqual(await live(20_000), { ends: ['ended', 'ended'], starts: [10_000], down: [6, 12] })
})

test('a site that is down or starting when the others have ended stays down', async t => {
  t.deepEqual(await live(8000), { ends: ['ended', undefined], starts: [], down: [6, 12, 14] })
  t.deepEqual(await live(11_000), { ends: ['ended', undefined], starts: [10_000], down: [6, 12, 14] })
})
