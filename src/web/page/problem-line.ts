import { byId, setText } from '../../browser/element.ts'
import type { Problem, Way } from './problem.ts'

const LABELS: Readonly<Record<Way, string>> = {
  again: 'Try again',
  reload: 'Load again',
  'give-invitation': 'Open',
  none: '',
}

/**
 * Creates the line that says what went wrong, with a button that solves it.
 * @param solve is called with the chosen remedy, and with what the person pasted, if asked for it
 */
export function problemLine(solve: (way: Way, pasted: string) => void): { show(problem: Problem | undefined): void } {
  const line = byId('problem', HTMLFormElement)
  const pasted = byId('invitation', HTMLInputElement)
  const button = byId('way', HTMLButtonElement)
  let way: Way = 'none'
  line.addEventListener('submit', event => {
    event.preventDefault()
    solve(way, pasted.value)
  })
  return {
    show(problem) {
      line.hidden = problem === undefined
      setText(byId('problem-text', HTMLElement), problem?.text ?? '')
      way = problem?.way ?? 'none'
      pasted.hidden = way !== 'give-invitation'
      button.hidden = way === 'none'
      setText(button, LABELS[way])
    },
  }
}
