import { element, setText } from '../element.ts'
import { duration, plural, quantity } from '../format.ts'
import type { Figures, Turn } from './conversation.ts'

export interface TurnEvents {
  retry(): void
  writeOn(): void
}

export interface TurnView {
  readonly element: HTMLElement
  show(turn: Turn, state: TurnState): void
}

/** `writing`: more is to come. `last`: the model can write it anew, or more. `past`: it stays as it is. */
export type TurnState = 'writing' | 'last' | 'past'

/** A question and its answer, or a text and its continuation. Both are text and never markup. */
export function turnView({ retry, writeOn }: TurnEvents): TurnView {
  const question = element('span', { class: 'question' })
  const draft = element('del', { class: 'draft' })
  const answer = element('span', { class: 'answer' })
  const origin = element('span', { class: 'origin' })
  const figures = element('span', { class: 'figures' })
  const actions = {
    copy: button('Copy', () => void copyTurn()),
    retry: button('Retry', retry),
    writeOn: button('Continue', writeOn),
  }
  const words = element('div', { class: 'words' }, question, draft, answer)
  const foot = element('footer', {}, origin, figures, ...Object.values(actions))
  const whole = element('article', { class: 'turn' }, words, foot)
  let shown: Turn | undefined

  async function copyTurn(): Promise<void> {
    await copy(shown?.kind === 'text' ? words : answer)
    setText(actions.copy, 'Copied')
    setTimeout(() => setText(actions.copy, 'Copy'), COPIED_MS)
  }

  return {
    element: whole,
    show(turn, state) {
      shown = turn
      whole.dataset.kind = turn.kind
      whole.dataset.state = state
      setText(question, turn.question)
      setText(draft, turn.draft ?? '')
      setText(answer, turn.answer)
      setText(origin, turn.origin ?? '')
      setText(figures, turn.figures ? figuresText(turn.figures) : turn.isCutOff ? 'This answer was cut off' : '')
      foot.hidden = state === 'writing'
      actions.copy.hidden = turn.answer === ''
      actions.retry.hidden = state !== 'last'
      actions.writeOn.hidden = state !== 'last' || turn.kind !== 'text' || turn.answer === ''
    },
  }
}

const COPIED_MS = 1500

function button(text: string, click: () => void): HTMLButtonElement {
  const made = element('button', { type: 'button' }, text)
  made.addEventListener('click', click)
  return made
}

/** Copies an element's text. A browser offers its clipboard only to secure addresses, such as those of this machine. */
async function copy(from: HTMLElement): Promise<void> {
  if (navigator.clipboard) return await navigator.clipboard.writeText(from.textContent)
  getSelection()?.selectAllChildren(from)
  document.execCommand('copy')
}

/** Describes an answer, as in "41 tokens, 23 per second, first token after 180 ms". */
function figuresText({ tokens, tokensPerSecond, firstMs, ending, read }: Figures): string {
  const speed = tokensPerSecond === undefined ? [] : [`${quantity(tokensPerSecond)} per second`]
  const first = firstMs === undefined ? [] : [`first token after ${duration(firstMs)}`]
  const how = { complete: [], length: ['reached the limit'], stopped: ['stopped'] }[ending]
  const part = read === undefined ? [] : [`read the last ${plural(read, 'character')}`]
  return [plural(tokens, 'token'), ...speed, ...first, ...how, ...part].join(', ')
}
