// Tier: quick, because it only reads the manual.
import { existsSync, globSync } from 'node:fs'
import { dirname, join } from 'node:path'
import test from 'ava'
import { pages, proseOf, read, root } from './pages.ts'

const INDEX = 'docs/README.md'

/** As GitHub derives them from headings. */
function anchorsOf(page: string): string[] {
  return Array.from(proseOf(page).matchAll(/^#+ (.*)/gm), ([, heading = '']) =>
    heading
      .toLowerCase()
      .replace(/[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-'),
  )
}

function resolves(target: string): boolean {
  const [path = '', anchor] = target.split('#')
  return existsSync(join(root, path)) && (anchor === undefined || anchorsOf(path).includes(anchor))
}

/** Local links and images, relative to the repository. */
function linksOf(page: string): string[] {
  return (proseOf(page).match(/(?<=\]\()[^)]+|(?<=\b(?:src|srcset|href)=")[^"]+/g) ?? [])
    .filter(link => !/^https?:/.test(link))
    .map(link => (link.startsWith('#') ? page + link : join(dirname(page), link)))
}

const allResolve = test.macro((t, files: string[], targetsOf: (file: string) => string[]) => {
  const found = files.flatMap(file => targetsOf(file).map(target => ({ file, target })))
  t.not(found.length, 0)
  t.deepEqual(
    found.filter(({ target }) => !resolves(target)).map(({ file, target }) => `${file}: ${target}`),
    [],
  )
})

test('links, images and anchors resolve', allResolve, pages, linksOf)

test(
  'source files that the pages name exist',
  allResolve,
  pages,
  page => read(page).match(/(?<=[` ])(?:src|test|experiments|bootstrap|bin|assembly|\.ci)\/[\w./-]*\w/g) ?? [],
)

test(
  'pages that code, messages and experiments name exist',
  allResolve,
  globSync(['{src,test,experiments,bootstrap,bin,docs}/**/*.{ts,js,py,yaml,html}', '.ci/{run,package}', '.npmrc'], {
    cwd: root,
    // Fixtures are frozen output of earlier releases.
    exclude: ['test/fixtures/**'],
  }),
  file => read(file).match(/(?<!github\.com.*)\b(?:docs|experiments|bootstrap)\/[\w/-]+\.md(?:#[\w-]+)?/g) ?? [],
)

test('the index lists every page of the manual', t => {
  const listed = [INDEX, ...linksOf(INDEX)]
  t.deepEqual(
    pages.filter(page => page.startsWith('docs/') && !listed.includes(page)),
    [],
  )
})
