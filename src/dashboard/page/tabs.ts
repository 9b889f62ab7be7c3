import { setAttributes } from '../../browser/element.ts'

/**
 * Creates tabs that the arrow keys walk.
 * @param chosen is called with the id of the pane that the reader wants
 * @returns a function that opens the pane with an id
 */
export function tabs(list: HTMLElement, chosen: (id: string) => void): (id: string) => void {
  const all = [...list.querySelectorAll<HTMLButtonElement>('[role="tab"]')]
  const paneOf = (tab: HTMLButtonElement) => tab.getAttribute('aria-controls')!
  list.addEventListener('click', event => {
    const tab = (event.target as Element).closest<HTMLButtonElement>('[role="tab"]')
    if (tab) chosen(paneOf(tab))
  })
  list.addEventListener('keydown', event => {
    const shown = all.filter(tab => !tab.hidden)
    const at = shown.indexOf(document.activeElement as HTMLButtonElement)
    const to = { ArrowLeft: at - 1, ArrowRight: at + 1, Home: 0, End: shown.length - 1 }[event.key]
    if (at < 0 || to === undefined) return
    event.preventDefault()
    const tab = shown[(to + shown.length) % shown.length]!
    chosen(paneOf(tab))
    tab.focus()
  })
  return id => {
    for (const tab of all) {
      const isOpen = paneOf(tab) === id
      setAttributes(tab, { 'aria-selected': String(isOpen), tabindex: isOpen ? undefined : -1 })
      document.getElementById(paneOf(tab))!.hidden = !isOpen
    }
  }
}
