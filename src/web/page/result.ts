import { byId, setText } from '../../browser/element.ts'
import { loss } from '../../browser/format.ts'
import type { Outcome } from '../api/page-protocol.ts'
import type { PageState } from './page-state.ts'

/** What a page says first, where the model that it holds is not the one that the run delivers. */
const NOT_DELIVERED: Readonly<Record<Outcome, string>> = {
  shared: '',
  earlier: 'The run keeps an earlier model, which scored better than the last one on this device. ',
  apart: "This device's model did not become the run's, so its last steps may be lost. ",
}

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
    show({ session: { state, outcome = 'shared', progress, sample }, inviter = 'whoever invited you' }) {
      const isFinished = state === 'finished'
      const model = outcome === 'shared' ? 'the final model' : "this device's model"
      byId('result', HTMLElement).hidden = !isFinished
      form.hidden = !isFinished
      setText(byId('sample-title', HTMLElement), isFinished ? `Try ${model}` : 'What the model generates now')
      const { first, last } = progress?.validation ?? {}
      const from = first === undefined || first === last ? '' : `, from ${loss(first)} at this visit's first test`
      const score = last === undefined ? '' : `The loss of ${model} on text that it never saw is ${loss(last)}${from}. `
      const trial = sample === undefined ? '' : 'You can try the model below until you close this page. '
      const next = `To get the run's model, or to help with the next run, ask ${inviter}.`
      setText(byId('result', HTMLElement), NOT_DELIVERED[outcome] + score + trial + next)
    },
  }
}
