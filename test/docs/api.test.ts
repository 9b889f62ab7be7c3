import test from 'ava'
import { typescriptReference } from './api/typescript-reference.ts'
import { read } from './pages.ts'

test('docs/reference/api/typescript.md is up to date', t => {
  t.is(read('docs/reference/api/typescript.md'), typescriptReference(), 'Regenerate it with: npm run docs:api')
})
