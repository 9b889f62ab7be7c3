import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'ava'
import type { WeightFormat } from '../../src/compute/decoder/weight-format.ts'
import { describeDivisible } from '../../src/pretrained/blocks/divisible-model.ts'
import { neededMemory } from '../../src/pretrained/blocks/needed-memory.ts'
import { ggufFile } from '../support/gguf-file.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { tinyLlama } from '../support/tiny-gguf.ts'

const LOCAL = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns']
test('a machine with too little memory for a model writes with the layers of another one', async t => {
  const folder = await mkdtemp(join(tmpdir(), 'murmur-lend-'))
  t.teardown(() => rm(folder, { recursive: true, force: true }))
  const model = join(folder, 'tiny.gguf')
  await writeFile(model, ggufFile(tinyLlama()))
  const write = (options: readonly string[], preload?: string) => {
    const settings = ['--prompt', 'the bird', '--tokens', '6', '--temperature', '0', '--weights', 'float32']
    return spawnMurmur(t, ['generate', model, ...settings, ...options], { preload }).ended
  }

  const { network } = (await describeDivisible(model))!
  /** Memory for the larger of the model's two parts, and not for both. */
  const between = (weights: WeightFormat) => {
    const needed = (count: number) =>
      neededMemory(network, weights, { blocks: network.blocks.slice(0, count), hasEnds: true })
    return (needed(1) + needed(2)) / 2
  }
  const little = `process.constrainedMemory = () => ${between('float32')}`

  const plan = await spawnMurmur(t, ['plan', model, '--memory', `${between('int8') / 1000}kB`]).ended
  t.is(plan.last.chosen, 'layers: 1-1', plan.err)

  const lender = spawnMurmur(t, ['lend', model, '-d', join(folder, 'lender'), '--weights', 'float32', ...LOCAL])
  const lent = await lender.object(({ type }) => type === 'lending')
  t.is(lent.layers, '1-1')
  const borrow = ['--borrow', (lent.invitations as string[])[0]!]

  const whole = await write(borrow) // it fits, so nothing is borrowed
  t.regex(whole.err, /The whole model fits on this machine/)
  t.is(whole.code, 0)

  const alone = await write([], little)
  t.is(alone.code, 2)
  t.regex(alone.err, /^murmur: The model \S+ needs .* of memory, and .* are free: `murmur lend` lets another machine/m)

  const together = await write(borrow, little)
  t.is(together.code, 0, together.err)
  t.is(together.last.text, whole.last.text)
  t.like(await lender.object(({ type }) => type === 'borrower'), { borrows: true })

  lender.kill('SIGINT')
  t.is((await lender.ended).code, 0)
  t.is((await write(borrow, little)).code, 21)
})
