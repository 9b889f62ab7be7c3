import { createHash } from 'node:crypto'
import { existsSync } from 'node:fs'
import { readdir, readFile, stat } from 'node:fs/promises'
import { stripTypeScriptTypes } from 'node:module'
import { dirname, extname, join, posix } from 'node:path'
import { fileURLToPath } from 'node:url'

/** A text file as the browser gets it. */
interface PageFile {
  readonly text: string
  readonly headers: Readonly<Record<string, string>>
}

/** The files that the browser loads, from a list made at the start. */
export interface PageFiles {
  /** Returns a file, or undefined for a path that is not in the list. */
  file(path: string): Promise<PageFile | undefined>
}

const TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.mjs': 'text/javascript; charset=utf-8',
  '.ts': 'text/javascript; charset=utf-8',
  '.svg': 'image/svg+xml',
}

/** What all pages share, served as `/browser/`. */
const BROWSER = fileURLToPath(new URL('../browser', import.meta.url))

const MODULE_TYPES = new Set(['.js', '.mjs', '.css'])
const MAX_FILES = 2000

/** The browser asks again each time, and gets 304 while the file has not changed. */
const REVALIDATE = { 'cache-control': 'no-cache' } as const

/**
 * Lists what a page may load: its folder at `/`, and below `/modules/<package>/` the scripts and styles of the npm
 * packages that it names. TypeScript goes out with its types stripped, so this fixed list replaces a static file
 * server. Imports that leave the page's folder work because a browser ignores every `..` above the root.
 * @param folder an absolute path; without an index.html nothing is served
 * @param shared modules beside the page's folder, without their extension, that the page shares with the server
 */
export async function pageFiles(folder: string, shared: readonly string[] = []): Promise<PageFiles> {
  const files = new Map<string, string>()
  for (const path of await filesBelow(BROWSER, TYPES)) files.set(`/browser/${path}`, join(BROWSER, path))
  for (const path of await filesBelow(folder, TYPES)) files.set(`/${path}`, join(folder, path))
  for (const name of shared) {
    for (const extension of ['.ts', '.js']) {
      const path = join(folder, '..', name + extension)
      if (existsSync(path)) files.set(`/${name}${extension}`, path)
    }
  }
  for (const [name, path] of [...files]) {
    if (!name.endsWith('.html')) continue
    const html = await readFile(path, 'utf8')
    for (const name of new Set(
      Array.from(html.matchAll(/\/modules\/((?:@[\w.-]+\/)?[\w.-]+)\//g), match => match[1]!),
    )) {
      const root = await packageFolder(name, folder)
      if (root === undefined) continue
      for (const path of await filesBelow(root, MODULE_TYPES)) files.set(`/modules/${name}/${path}`, join(root, path))
    }
  }
  const prepared = new Map<string, { changed: number; file: PageFile }>()
  return {
    async file(path) {
      const source = files.get(path)
      if (source === undefined) return undefined
      const changed = (await stat(source)).mtimeMs
      const known = prepared.get(path)
      if (known?.changed === changed) return known.file
      const file = await prepare(source, files)
      prepared.set(path, { changed, file })
      return file
    },
  }
}

async function prepare(source: string, files: ReadonlyMap<string, string>): Promise<PageFile> {
  const extension = extname(source)
  const headers = { ...REVALIDATE, 'content-type': TYPES[extension]! }
  const text = await readFile(source, 'utf8')
  if (extension === '.ts') return { text: withoutTypes(text), headers }
  if (extension !== '.html') return { text, headers }
  const html = await withModules(withEntry(await withIcons(text), files), files)
  return { text: html, headers: { ...headers, 'content-security-policy': contentSecurityPolicy(html) } }
}

/** Strips types, and hides Node's warning that this is experimental: Node runs these sources by the same function. */
function withoutTypes(source: string): string {
  const { emitWarning } = process
  process.emitWarning = () => {}
  try {
    return stripTypeScriptTypes(source, { mode: 'strip' })
  } finally {
    process.emitWarning = emitWarning
  }
}

/** Puts the icons into a page. A browser asks for their file again whenever an icon changes, even if the server has gone. */
async function withIcons(html: string): Promise<string> {
  const symbols = (await readFile(join(BROWSER, 'icons.svg'), 'utf8')).match(/<symbol .*<\/symbol>/g)!
  const icons = `<svg hidden>${symbols.join('').replaceAll(' id="', ' id="icon-')}</svg>`
  return html.replaceAll('/browser/icons.svg#', '#icon-').replace('</body>', `${icons}$&`)
}

/** Points a page at its entry script. A built page has .js files in place of .ts. */
function withEntry(html: string, files: ReadonlyMap<string, string>): string {
  return html.replaceAll(/(<script[^>]*\bsrc="\/?)([\w./-]+)\.ts"/g, (whole, head: string, name: string) =>
    files.has(`/${name}.ts`) ? whole : `${head}${name}.js"`,
  )
}

/** Lists all modules for preloading: the browser fetches them in parallel, not one level of imports after the other. */
async function withModules(html: string, files: ReadonlyMap<string, string>): Promise<string> {
  const own = new Set<string>()
  const entry = /<script type="module" src="([^"]+)"/.exec(html)?.[1]
  if (entry) await addImported(posix.join('/', entry), files, own)
  const others = Array.from(html.matchAll(/"(\/modules\/[^"]+js)"/g), match => match[1]!)
  const links = [...own, ...others].map(path => `<link rel="modulepreload" href="${path}">`)
  return html.replace('<script type="module"', `${links.join('')}$&`)
}

/** Adds a module of the page and all that it imports; types are gone before the browser sees them. */
async function addImported(path: string, files: ReadonlyMap<string, string>, found: Set<string>): Promise<void> {
  const source = files.get(path)
  if (source === undefined || found.has(path)) return
  found.add(path)
  const text = await readFile(source, 'utf8')
  const imports = text.matchAll(/^import (?!type )[^'"]*['"](\.[^'"]+)['"]/gm)
  for (const [, name] of imports) await addImported(posix.join(dirname(path), name!), files, found)
}

/**
 * Returns a policy that allows only this server's files, and nothing inline but the import map, which it names by hash.
 */
function contentSecurityPolicy(html: string): string {
  const maps = Array.from(html.matchAll(/<script type="importmap">([\s\S]*?)<\/script>/g), match => match[1]!)
  const hashes = maps.map(map => `'sha256-${createHash('sha256').update(map).digest('base64')}'`)
  return [
    "default-src 'none'",
    `script-src ${["'self'", ...hashes].join(' ')}`,
    "style-src 'self'",
    "img-src 'self' data:",
    "font-src 'self'",
    "connect-src 'self'",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
  ].join('; ')
}

/** Paths, with slashes, of the files below a folder whose extension is wanted. Links are not followed. */
async function filesBelow(
  folder: string,
  wanted: Readonly<Record<string, string>> | ReadonlySet<string>,
): Promise<string[]> {
  const has = (extension: string) => (wanted instanceof Set ? wanted.has(extension) : Object.hasOwn(wanted, extension))
  // A missing folder has no files to serve.
  const entries = await readdir(folder, { recursive: true, withFileTypes: true }).catch(() => [])
  return entries
    .filter(entry => entry.isFile() && has(extname(entry.name)) && !entry.name.endsWith('.d.ts'))
    .map(entry =>
      join(entry.parentPath, entry.name)
        .slice(folder.length + 1)
        .replaceAll('\\', '/'),
    )
    .filter(path => !path.includes('node_modules/'))
    .slice(0, MAX_FILES)
}

/** Where npm put a package: in a node_modules beside the folder or above. */
async function packageFolder(name: string, from: string): Promise<string | undefined> {
  for (let folder = from; ; folder = dirname(folder)) {
    const candidate = join(folder, 'node_modules', name)
    const found = await stat(candidate).then(
      status => status.isDirectory(),
      () => false,
    )
    if (found) return candidate
    if (dirname(folder) === folder) return undefined
  }
}
