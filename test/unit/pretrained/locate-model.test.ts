import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { formatHubName } from '../../../src/pretrained/hub/hub-name.ts'
import { hubNameOf } from '../../../src/pretrained/locate-model.ts'
import { processFolder } from '../../support/tiny-text.ts'

const folder = processFolder()
mkdirSync(join(folder, 'models'))

test('Hub names are read in the forms in which people copy them', t => {
  const forms = {
    'a/b-1.5B': 'a/b-1.5B',
    'a/b@refs/pr/1:q/c.gguf': 'a/b@refs/pr/1:q/c.gguf',
    'hf://a/b@v1/q/c.gguf': 'a/b@v1:q/c.gguf',
    'hf://models/b': 'models/b',
    'hf.co/a/b:Q4_K_M': 'a/b:Q4_K_M',
    'https://huggingface.co/a/b/': 'a/b',
    'https://huggingface.co/a/b/tree/v1': 'a/b@v1',
    'https://huggingface.co/a/b/resolve/main/c.gguf?download=true': 'a/b:c.gguf',
  }
  for (const [text, name] of Object.entries(forms)) t.is(formatHubName(hubNameOf(text, folder)!), name)
})

test('a mistyped path is no Hub name', t => {
  const paths = [
    'models/typo',
    'runs/typo',
    'rounds/1',
    'typo',
    './a/b',
    '../b',
    '/a/b',
    'a/b/c',
    'a/b.gguf',
    'a/run.yaml',
    'C:/a',
  ]
  for (const path of paths) t.is(hubNameOf(path, folder), undefined, path)
})

test('no name leads out of the cache', t => {
  for (const name of ['a', 'a/..', 'a/b@../../c', 'a/b:../c.gguf', 'a/b:/c.gguf', 'a/b:..\\c.gguf', 'a--b/c']) {
    t.throws(() => hubNameOf(`hf://${name}`, folder), { code: 'USAGE' }, name)
  }
})
