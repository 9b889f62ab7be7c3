import { recall, remember } from '../../browser/browser-memory.ts'
import { byId, element, icon, setText } from '../../browser/element.ts'
import { bytes } from '../../browser/format.ts'
import type { FileAnswers } from '../api/page-protocol.ts'
import { type FileIssue, fileDialog } from './file-dialog.ts'

/** Bytes of a file that are looked at to tell whether it is text. */
const PROBE = 1 << 16

/** The browser remembers that there were files, and nothing about them. */
const KEY = 'murmuration-had-files'

export interface OwnFiles {
  readonly files: readonly File[]
  /** Whether the person had files when the page was last open, and has not yet said what to train on now. */
  readonly areAwaited: boolean
  /** Whether the person lets the others know the files' size, and the scores on them. */
  readonly sharesScores: boolean
  /** What the person has answered about these very files. */
  readonly answers: FileAnswers
  ask(issues: readonly FileIssue[]): void
  forgetAnswers(): void
  /** Opens the browser's dialogue for choosing files. */
  choose(): void
  /** Shows what the peer left out when it read the files. */
  report(problem: string): void
  /** Shows the chosen files. @param shared whether the run's own text is available too */
  show(shared: boolean): void
}

/**
 * Text files that the person picks or drops on the page. The page keeps them open; nothing copies or sends them.
 * @param agreed is called when the person has answered all that `ask` showed
 */
export function ownFiles(changed: () => void, agreed: () => void): OwnFiles {
  const input = byId('pick', HTMLInputElement)
  const list = byId('files', HTMLUListElement)
  const shares = byId('shares-scores', HTMLInputElement)
  const dialog = fileDialog(given => {
    answers = { ...answers, ...given }
    agreed()
  })
  let answers: FileAnswers = {}
  let files: readonly File[] = []
  let areAwaited = recall(KEY) === 'true'

  async function add(more: Iterable<File>): Promise<void> {
    const texts: File[] = []
    const others: string[] = []
    for (const file of more) {
      if (await isText(file)) texts.push(file)
      else others.push(file.name)
    }
    tell(
      others.length === 0
        ? ''
        : `These files are not text and were skipped: ${others.join(', ')}. Save them as text or JSONL in UTF-8 first.`,
    )
    if (texts.length > 0) replace([...files, ...texts])
    byId('text', HTMLDetailsElement).open = true // where the files are listed, wherever they were dropped
  }

  function replace(next: readonly File[]): void {
    files = next
    areAwaited = false
    remember(KEY, String(files.length > 0))
    forgetAnswers()
    list.replaceChildren(...files.map(row))
    changed()
  }

  function forgetAnswers(): void {
    answers = {}
    dialog.close()
  }

  function row(file: File): HTMLLIElement {
    const remove = element('button', { type: 'button', 'aria-label': `Remove ${file.name}` }, icon('close'))
    remove.addEventListener('click', () => {
      tell('')
      replace(files.filter(other => other !== file))
      input.focus()
    })
    return element('li', {}, element('span', {}, file.name), element('small', {}, bytes(file.size)), remove)
  }

  input.addEventListener('change', () => {
    void add([...(input.files ?? [])])
    input.value = '' // the same file can be chosen again
  })
  shares.addEventListener('change', changed)
  byId('without-files', HTMLElement).addEventListener('click', () => replace([]))
  acceptDrops(dropped => void add(dropped))
  return {
    get files() {
      return files
    },
    get areAwaited() {
      return areAwaited
    },
    get sharesScores() {
      return shares.checked
    },
    get answers() {
      return answers
    },
    ask: dialog.ask,
    forgetAnswers,
    choose: () => input.click(),
    report(problem) {
      if (byId('files-problem', HTMLElement).textContent === problem) return
      tell(problem)
      byId('text', HTMLDetailsElement).open = true
    },
    show(shared) {
      byId('awaited', HTMLElement).hidden = !areAwaited
      byId('without-files', HTMLElement).hidden = !shared
      byId('sharing', HTMLElement).hidden = files.length === 0
      setText(byId('text-source', HTMLElement), sourceOf(files.length, shared, answers))
      setText(byId('pick-label', HTMLElement), files.length === 0 ? 'Choose files' : 'Add files')
    },
  }
}

function tell(problem: string): void {
  const line = byId('files-problem', HTMLElement)
  line.hidden = problem === ''
  setText(line, problem)
}

function sourceOf(files: number, shared: boolean, { redacts }: FileAnswers): string {
  if (files > 0)
    return `The model learns from these files here${redacts ? ', with placeholders for the details that were found' : ''}. They never leave this device; what it learns from them does.`
  if (shared)
    return "The model learns from the swarm's text, or from text files of yours, which never leave this device."
  return 'This swarm does not share its text. Choose text files for the model to learn from: they never leave this device.'
}

async function isText(file: File): Promise<boolean> {
  if (file.size === 0) return false
  const start = await file
    .slice(0, PROBE)
    .bytes()
    .catch(() => undefined) // a folder, or gone
  return start !== undefined && !start.includes(0)
}

/** Accepts drops anywhere on the page: a file that misses a small target would replace the page. */
function acceptDrops(drop: (files: readonly File[]) => void): void {
  const hasFiles = (event: DragEvent) => event.dataTransfer?.types.includes('Files') === true
  const mark = (isOver: boolean) => document.body.classList.toggle('dropping', isOver)
  document.addEventListener('dragover', event => {
    if (!hasFiles(event)) return
    event.preventDefault()
    mark(true)
  })
  document.addEventListener('dragleave', event => {
    if (event.relatedTarget === null) mark(false)
  })
  document.addEventListener('drop', event => {
    if (!hasFiles(event)) return
    event.preventDefault()
    mark(false)
    drop([...event.dataTransfer!.files])
  })
}
