import { globSync, readFileSync, renameSync, utimesSync, writeFileSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'
import test from 'ava'
import { sha256Of } from '../../../../src/core/bytes/sha256.ts'
import { rememberedHash } from '../../../../src/core/files/remembered-hash.ts'
import { fileWith, folderWith } from '../../../support/data-files.ts'

process.env.XDG_CACHE_HOME = folderWith({})

const content = (byte: number): Buffer => Buffer.alloc(2 ** 20, byte)

test('a file is read once, and again after any change, also one that keeps its size and date', async t => {
  const path = fileWith('model', '')
  const changes = [
    () => writeFileSync(path, content(0)),
    () => writeFileSync(path, content(1), { flag: 'r+' }),
    () => renameSync(fileWith('other', content(2)), path),
  ]
  for (const [byte, change] of changes.entries()) {
    change()
    utimesSync(path, 1, 1)
    await setTimeout(50)
    t.is(await rememberedHash(path), sha256Of(content(byte)))
    t.is(await rememberedHash(path, AbortSignal.abort()), sha256Of(content(byte)), 'reading would throw')
  }
  const [note] = globSync(`${process.env.XDG_CACHE_HOME}/*/verified/*`)
  writeFileSync(note!, readFileSync(note!).subarray(0, 40))
  t.is(await rememberedHash(path), sha256Of(content(2)))
})
