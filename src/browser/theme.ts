import { recall, remember } from './browser-memory.ts'

type Choice = 'auto' | 'light' | 'dark'

const KEY = 'murmuration-theme'

/** Lets a select element choose the light, dark or system theme, and remembers the choice in this browser. */
export function themeSwitch(select: HTMLSelectElement, changed: () => void): void {
  const apply = (choice: Choice) => {
    if (choice === 'auto') delete document.documentElement.dataset.theme
    else document.documentElement.dataset.theme = choice
  }
  const stored = recall(KEY)
  const remembered = stored === 'light' || stored === 'dark' ? stored : 'auto'
  select.value = remembered
  apply(remembered)
  select.addEventListener('change', () => {
    const choice = select.value as Choice
    apply(choice)
    remember(KEY, choice)
    changed()
  })
  matchMedia('(prefers-color-scheme: dark)').addEventListener('change', changed)
}
