// Own process: replaces functions of Node.
import { mkdtempSync, readdirSync, readFileSync, statSync, utimesSync, writeFileSync } from 'node:fs'
import fs from 'node:fs/promises'
import os from 'node:os'
import { dirname, join } from 'node:path'
import test from 'ava'
import { cacheDirectory } from '../../../src/core/files/cache-directory.ts'
import { expandHome } from '../../../src/core/files/home-directory.ts'
import { PartialFile } from '../../../src/core/files/partial-file.ts'
import { renameFile, replaceFile } from '../../../src/core/files/replace-file.ts'
import { storageError } from '../../../src/core/files/storage.ts'
import { requireFreeMemory } from '../../../src/core/machine/require-free-memory.ts'
import { systemClock } from '../../../src/core/time/clock.ts'
import { failing, replaceBuiltin } from '../../support/replace-builtin.ts'
import { processFolder } from '../../support/tiny-text.ts'

const newPath = (): string => join(mkdtempSync(join(processFolder(), 'files-')), 'file')

test.serial('two writers of one file do not mix, and what a killed one left is removed', async t => {
  const path = newPath()
  for (const left of [`${path}.0123456789ab.tmp`, `${path}.mine.tmp`]) {
    writeFileSync(left, '')
    utimesSync(left, 1, 1)
  }
  await replaceFile(path, async temporary => {
    await fs.writeFile(temporary, 'first')
    await replaceFile(path, other => fs.writeFile(other, 'second'))
    await fs.appendFile(temporary, ' writer')
  })
  t.is(readFileSync(path, 'utf8'), 'first writer')
  t.deepEqual(readdirSync(dirname(path)), ['file', 'file.mine.tmp'])
})

test.serial('two downloads of one file do not mix', async t => {
  const path = newPath()
  await using first = await PartialFile.open(path)
  await using second = await PartialFile.open(path)
  for (const chunk of ['a ', 'model']) for (const file of [first, second]) await file.append(Buffer.from(chunk))
  t.is(readFileSync(path, 'utf8'), 'a model')
})

test.serial('a file that another program has open is replaced once it is closed', async t => {
  const path = newPath()
  const attempts = [...['EPERM', 'EACCES', 'EBUSY'].map(code => failing('rename', code)), fs.rename]
  replaceBuiltin(t, fs, { rename: (from, to) => attempts.shift()!(from, to) })
  await replaceFile(path, temporary => fs.writeFile(temporary, 'new'))
  t.is(readFileSync(path, 'utf8'), 'new')
})

test.serial('if it stays open, the error says so', async t => {
  replaceBuiltin(t, fs, { rename: failing('rename', 'EPERM') })
  const error = await t.throwsAsync(renameFile(newPath(), newPath(), { ...systemClock, sleep: async () => {} }))
  t.regex(String(storageError('write', 'file', error)), /another program keeps it open/)
})

test.serial('a user without a home gets a private cache', t => {
  const folder = dirname(newPath())
  const homedir = (): never => {
    throw new Error('ENOENT')
  }
  replaceBuiltin(t, os, { homedir, tmpdir: () => folder })
  t.true(cacheDirectory({}).startsWith(folder))
  if (process.platform !== 'win32') t.is(statSync(expandHome('~')).mode & 0o777, 0o700)
})

test.serial('on macOS a model may take all physical memory', t => {
  const { platform } = process
  Object.defineProperty(process, 'platform', { value: 'darwin' })
  t.teardown(() => Object.defineProperty(process, 'platform', { value: platform }))
  t.notThrows(() => requireFreeMemory('model', os.totalmem()))
  t.throws(() => requireFreeMemory('model', os.totalmem() + 1), { code: 'USAGE' })
})
