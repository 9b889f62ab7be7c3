import { byId, setText } from '../element.ts'
import type { Problem, Way } from './problem.ts'

const LABELS: Readonly<Record<Way, string>> = {
  again: 'Try again',
  'leave-out-earlier': 'Leave out earlier messages',
  'continue-end': 'Continue from its end',
  edit: 'Edit it',
  'give-key': 'Open',
}

/** Returns the key of a pasted link, or else the text itself. */
const keyIn = (pasted: string): string => URL.parse(pasted)?.searchParams.get('token') ?? pasted

/** The line that says what went wrong, with a button that solves it. */
export function problemLine(solve: (way: Way) => void): { show(problem: Problem | undefined): void } {
  const line = byId('problem', HTMLFormElement)
  const key = byId('key', HTMLInputElement)
  let way: Way = 'again'
  line.addEventListener('submit', event => {
    event.preventDefault()
    // The server keeps a key that comes in the address as a cookie.
    if (way === 'give-key') location.assign(`?token=${encodeURIComponent(keyIn(key.value.trim()))}`)
    else solve(way)
  })
  return {
    show(problem) {
      line.hidden = problem === undefined
      setText(byId('problem-text', HTMLElement), problem?.text ?? '')
      if (problem === undefined) return
      way = problem.way
      line.classList.toggle('passed', problem.hasPassed === true)
      key.hidden = way !== 'give-key'
      setText(byId('way', HTMLElement), LABELS[way])
    },
  }
}
