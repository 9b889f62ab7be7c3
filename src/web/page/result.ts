import { byId, setText } from '../../browser/element.ts'
import { loss } from '../../browser/format.ts'
import type { PageState } from './page-state.ts'

/**
 * The result of a finished run, and a form to try its model. The page's server ends with the run, so the peer's own
 * copy of the final model writes.
 */
export function resultView(write: (prompt: string) => void): { show(state: PageState): void } {
  const form = byId('try', HTMLFormElement)
  const prompt = byId('prompt', HTMLInputElement)
  form.addEventListener('submit', event => {
    event.preventDefault()
    write(prompt.value)
  })
  return {
    show({ session: { state, progress, sample }, inviter = 'whoever invited you' }) {
      const isFinished = state === 'finished'
      byId('result', HTMLElement).hidden = !isFinished
      form.hidden = !isFinished
      setText(byId('sample-title', HTMLElement), isFinished ? 'Try the final model' : 'What the model generates now')
      const { first, last } = progress?.validation ?? {}
      const from = first === undefined || first === last ? '' : `, from ${loss(first)} at this visit's first test`
      const score = last === undefined ? '' : `The final loss on text that it never saw is ${loss(last)}${from}. `
      const trial = sample === undefined ? '' : 'You can try the model below until you close this page. '
      const next = `To get its files, or to help with the next run, ask ${inviter}.`
      setText(byId('result', HTMLElement), score + trial + next)
    },
  }
}
