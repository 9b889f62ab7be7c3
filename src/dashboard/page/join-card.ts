import { byId, element } from '../../browser/element.ts'
import type { RunInfo } from '../api/run.ts'
import { api } from './api-client.ts'

/**
 * Creates the card with the link by which browsers join, and its QR code, which are fetched as it opens.
 * @returns a function that shows the card's button if a run can be joined
 */
export function joinCard(button: HTMLElement): (run: Pick<RunInfo, 'joinable'> | undefined) => void {
  const card = byId('join-card', HTMLElement)
  card.addEventListener('toggle', async event => {
    if (event.newState === 'open') card.replaceChildren(...(await content()))
  })
  return run => {
    button.hidden = !run?.joinable
  }
}

async function content(): Promise<HTMLElement[]> {
  try {
    const { url, code } = await api.join(new AbortController().signal)
    const link = element('a', { href: url }, url)
    if (code === null) return [link]
    const src = `data:image/svg+xml,${encodeURIComponent(code)}`
    return [element('img', { src, alt: 'QR code of the link' }), link]
  } catch (error) {
    return [element('p', {}, (error as Error).message)]
  }
}
