import { existsSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { folderWith } from '../../support/data-files.ts'
import { murmurInProcess } from '../../support/murmur-in-process.ts'

test('a run resumes with the weights that it began with, and refuses others', async t => {
  const root = folderWith({ 'run.yaml': '{model: {layers: 1, width: 16, heads: 2, context: 8}, batch: 1, steps: 1}' })
  const at = (name: string): string => join(root, name)
  const train = (name: string, ...args: string[]) =>
    murmurInProcess('train', at('run.yaml'), '-d', at(name), '--backend', 'cpu', '--threads', '1', ...args).ended
  await train('a')
  await train('b', '--weights', at('a'))
  await train('c', '--weights', at('a'))
  const refusal = { code: 'USAGE', message: /did not begin with/ }
  await t.throwsAsync(train('a', '--weights', at('b')), refusal)
  await t.throwsAsync(train('c', '--weights', at('b'), '--steps', '2'), refusal)
  t.false(existsSync(at('c-2')))
  t.regex((await train('c', '--weights', at('a'))).stderr, /Resuming/)
  renameSync(at('a'), at('moved'))
  t.regex((await train('c', '--weights', at('moved'))).stderr, /Resuming/)
})
