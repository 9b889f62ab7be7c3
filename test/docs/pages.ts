import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

export const root = join(import.meta.dirname, '../..')

/** Every Markdown page, relative to the repository. */
export const pages: string[] = globSync(['*.md', '{docs,bootstrap,texts}/**/*.md'], { cwd: root }).sort()

export const guides: string[] = pages.filter(page => page.startsWith('docs/guides/'))

export interface Block {
  language: string
  text: string
  /** From the `<!-- key: value -->` comments directly above the block. */
  marks: Record<string, string>
}

const BLOCK = /^((?:<!--.*-->\n)*)```(\w*)\n([\s\S]*?)^```$/gm

export const read = (path: string): string => readFileSync(join(root, path), 'utf8')

export const proseOf = (page: string): string => read(page).replace(BLOCK, '')

export function blocksOf(page: string): Block[] {
  return Array.from(read(page).matchAll(BLOCK), ([, comments = '', language = '', text = '']) => ({
    language,
    text,
    marks: Object.fromEntries(comments.matchAll(/<!-- ([\w-]+): ?(.+?) -->/g).map(([, key, value]) => [key, value])),
  }))
}

/** Blocks marked `ci` are left to .ci/run. */
export const isRunnable = ({ language, marks }: Block): boolean => language === 'bash' && !marks['not-run'] && !marks.ci

/** The words of each command, without `npx`. The manual uses no shell syntax beyond quotes, comments and `\`. */
export function commandsOf(script: string): string[][] {
  return script
    .replaceAll('\\\n', ' ')
    .split('\n')
    .map(line =>
      (line.replace(/^npx /, '').match(/#.*|(?:'[^']*'|"[^"]*"|\S)+/g) ?? [])
        .filter(word => !word.startsWith('#'))
        .map(word => word.replace(/'([^']*)'|"([^"]*)"/g, '$1$2')),
    )
    .filter(words => words.length > 0)
}
