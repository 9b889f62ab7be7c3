// `npm run docs:api` rewrites both API references and "What travels". The Python one needs only the standard library.
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { withWhatTravels } from '../../disclosure/what-travels.ts'
import { root } from '../pages.ts'
import { typescriptReference } from './typescript-reference.ts'

const python = process.env.MURMUR_TEST_PYTHON ?? 'python3'
writeFileSync(join(root, 'docs/reference/api/python.md'), execFileSync(python, [join(root, 'python/api_reference.py')]))
writeFileSync(join(root, 'docs/reference/api/typescript.md'), typescriptReference())
const security = join(root, 'docs/reference/security.md')
writeFileSync(security, withWhatTravels(readFileSync(security, 'utf8')))
