import { byId, element, setText } from '../../browser/element.ts'
import type { FileAnswers } from '../api/page-protocol.ts'

/** What keeps the page from training on the person's files. */
export interface FileIssue {
  readonly text: string
  /** The ways on, the safest first. Without any, the person has to choose other files. */
  readonly choices: readonly (readonly [label: string, answers: FileAnswers])[]
}

export interface FileDialog {
  /** Shows the issues one after another. Nothing is answered unless all are. */
  ask(issues: readonly FileIssue[]): void
  close(): void
}

/** Creates the dialog about the person's files. It is modal, so that it is in view wherever the page is scrolled to. */
export function fileDialog(answered: (answers: FileAnswers) => void): FileDialog {
  const dialog = byId('file-dialog', HTMLDialogElement)
  const close = (): void => dialog.close()

  function ask([issue, ...more]: readonly FileIssue[], earlier: FileAnswers = {}): void {
    if (!issue) {
      close()
      answered(earlier)
      return
    }
    const choices = issue.choices.map(([label, answers]) => button(label, () => ask(more, { ...earlier, ...answers })))
    choices[0]?.classList.add('primary')
    const cancel = button(choices.length > 0 ? 'Cancel' : 'Close', close)
    setText(byId('file-issue', HTMLElement), issue.text)
    byId('file-choices', HTMLElement).replaceChildren(...choices, cancel)
    dialog.showModal()
    // A key that is pressed twice must agree to nothing.
    cancel.focus()
  }

  return { ask, close }
}

function button(label: string, act: () => void): HTMLButtonElement {
  const made = element('button', { type: 'button' }, label)
  // The second click of a double click would answer the next question unread.
  made.addEventListener('click', ({ detail }) => detail <= 1 && act())
  return made
}
