/**
 * Bundles the CLI for the Python wheel, without the built-in engine: `node python/bundle-cli.ts <folder>`.
 * The result is laid out like the npm package, because modules find pages, workers and package.json relative to themselves.
 */
import { cpSync, existsSync, globSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join, posix, relative, resolve } from 'node:path'
import { build, type Plugin } from 'esbuild'

/** Modules that are started by path, in a thread or process, and what a user's averaging rule imports. */
const ENTRIES = [
  'src/cli/main.ts',
  'src/tasks/bench/{exchange-peer,memory-reader}.ts',
  'src/!(web)/**/worker.ts',
  'src/index.ts',
]

/** The dashboard and `serve` send these as they are, and strip the types themselves. */
const PAGES = ['src/browser', 'src/dashboard/page', 'src/dashboard/view/health.ts', 'src/serve/page']

/** WebRTC's native addon, its loader and XGrammar, which cannot be bundled. */
const NATIVE = [
  'node_modules/node-datachannel/{package.json,dist/esm/**/*.mjs}',
  'node_modules/@node-datachannel/*/*',
  'node_modules/@mlc-ai/web-xgrammar/{package.json,lib/index.js}',
  'node_modules/detect-libc/{package.json,lib/*.js}',
]

const target = resolve(process.argv[2]!)
process.chdir(join(import.meta.dirname, '..'))

const slashed = (path: string): string => path.replaceAll('\\', '/')
const find = (patterns: string | string[]): string[] => globSync(patterns).map(slashed)
const inDist = (source: string): string => slashed(relative('src', source)).replace(/\.ts$/, '.js')

/** All bundled files lie directly in dist. Each module keeps the URL that it has in the npm package. */
const ownUrls: Plugin = {
  name: 'own-urls',
  setup: ({ onLoad }) =>
    onLoad({ filter: /\.ts$/ }, ({ path }) => ({
      contents: readFileSync(path, 'utf8').replaceAll(
        'import.meta.url',
        `new URL("${inDist(path)}", import.meta.url).href`,
      ),
      loader: 'ts',
    })),
}

/** With code splitting, import() of a CommonJS package has only a default export. Node also offers the named ones. */
const namedExports: Plugin = {
  name: 'named-exports',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^prom-client$/ }, ({ path, kind }) =>
      kind === 'dynamic-import' ? { path, namespace: 'named' } : null,
    )
    onLoad({ filter: /./, namespace: 'named' }, ({ path }) => ({
      contents: `export { ${Object.keys(createRequire(import.meta.url)(path))} } from '${path}'`,
      resolveDir: '.',
    }))
  },
}

/** Returns the files that went into the bundle. */
async function bundle(): Promise<string[]> {
  const entryPoints = find(ENTRIES).map((source, i) => ({ in: source, out: `entry-${i}` }))
  const { metafile } = await build({
    absWorkingDir: process.cwd(),
    entryPoints,
    outdir: join(target, 'dist'),
    bundle: true,
    splitting: true,
    metafile: true,
    format: 'esm',
    platform: 'node',
    target: 'node24',
    external: ['node-datachannel', 'esbuild', 'onnxruntime-*', '@tensorflow/tfjs-backend-cpu'],
    define: { 'globalThis.MURMUR_WHEEL': 'true' },
    banner: { js: "const require = process.getBuiltinModule('module').createRequire(import.meta.url);" },
    plugins: [ownUrls, namedExports],
  })
  for (const entry of entryPoints) {
    const path = inDist(entry.in)
    write(`dist/${path}`, `export * from './${posix.relative(posix.dirname(path), entry.out)}.js'\n`)
  }
  return Object.keys(metafile.inputs)
}

/** The files of npm packages that the dashboard's pages load. */
function pageModules(): string[] {
  const html = find('src/dashboard/page/**/*.html').map(path => readFileSync(path, 'utf8'))
  return Array.from(html.join().matchAll(/"\/modules\/([^"]+)"/g), match => `node_modules/${match[1]}`)
}

/** The licences of the packages to which these files belong. */
function notices(files: readonly string[]): string {
  const folders = new Set(files.flatMap(path => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path) ?? []))
  const sections = [...folders]
    .filter(existsSync)
    .toSorted()
    .map(folder => {
      const { name, version, license } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))
      const texts = readdirSync(folder).filter(file => /^(licen[cs]e|notice|copying)/i.test(file))
      return [
        `== ${name} ${version} (${license}), from npm`,
        ...texts.map(file => readFileSync(join(folder, file), 'utf8')),
      ]
    })
  return sections.flat().join('\n\n')
}

function write(path: string, text: string): void {
  mkdirSync(dirname(join(target, path)), { recursive: true })
  writeFileSync(join(target, path), text)
}

const bundled = await bundle()
const copied = ['bin/murmur.js', 'LICENSE', ...PAGES, ...pageModules(), ...find(NATIVE)]
for (const path of copied) cpSync(path, join(target, path.replace(/^src/, 'dist')), { recursive: true })
const { name, version, type } = JSON.parse(readFileSync('package.json', 'utf8'))
write('package.json', JSON.stringify({ name, version, type }))
write('THIRD-PARTY-NOTICES', notices([...bundled, ...copied]))
