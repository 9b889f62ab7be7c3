// `npm run docs:api` rewrites both API references. The Python one needs only the standard library.
import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../pages.ts'
import { typescriptReference } from './typescript-reference.ts'

const python = process.env.MURMUR_TEST_PYTHON ?? 'python3'
writeFileSync(join(root, 'docs/api/python.md'), execFileSync(python, [join(root, 'python/api_reference.py')]))
writeFileSync(join(root, 'docs/api/typescript.md'), typescriptReference())
