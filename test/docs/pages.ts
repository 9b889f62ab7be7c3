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

const marksOf = (text: string): Block['marks'] =>
  Object.fromEntries(text.matchAll(/<!-- ([\w-]+): ?(.+?) -->/g).map(([, key, value]) => [key, value]))

const blockOf = ([, comments = '', language = '', text = '']: string[]): Block => ({
  language,
  text,
  marks: marksOf(comments),
})

export const blocksOf = (page: string): Block[] => Array.from(read(page).matchAll(BLOCK), blockOf)

/** A program's name and more, perhaps after variables. A key of run.yaml has a colon instead of the space. */
const COMMAND = /^(?:[A-Z_]+=\S+ )*[a-z.][\w./-]* /

/** The name of a command, as in `murmur serve`, or of one of its flags, as in `serve --follow`. */
export const MENTION = /^(?:murmur [a-z]+|[a-z]+ --[a-z-]+)$/

/** Each command in running text, as a block with the marks of its paragraph, list or table. */
function inlineCommandsOf(prose: string): Block[] {
  return prose.split('\n\n').flatMap(paragraph =>
    Array.from(paragraph.matchAll(/`([^`]+)`/g), ([, code = '']) => code)
      .filter(code => COMMAND.test(code) && !MENTION.test(code))
      .map(code => ({ language: 'bash', text: `${code}\n`, marks: marksOf(paragraph) })),
  )
}

/** A page's blocks and, in a guide, also its inline commands, in the order of reading. */
export function snippetsOf(page: string): Block[] {
  if (!guides.includes(page)) return blocksOf(page)
  const text = read(page)
  const snippets: Block[] = []
  let position = 0
  for (const match of text.matchAll(BLOCK)) {
    snippets.push(...inlineCommandsOf(text.slice(position, match.index)), blockOf(match))
    position = match.index + match[0].length
  }
  return [...snippets, ...inlineCommandsOf(text.slice(position))]
}

/** Blocks marked `ci` are left to .ci/run. */
export const isRunnable = ({ language, marks }: Block): boolean => language === 'bash' && !marks['not-run'] && !marks.ci

export const isOutput = ({ language, marks }: Block): boolean => language === 'text' && !marks['not-run']

/** A guide that shows what its commands print, and so can be followed in several terminals. */
export const isWorkedExample = (page: string): boolean => guides.includes(page) && blocksOf(page).some(isOutput)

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
