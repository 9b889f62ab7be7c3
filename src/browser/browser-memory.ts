/** `localStorage` is shared by all tabs, for good; `sessionStorage` is one tab's, until it is closed. */
type Place = 'localStorage' | 'sessionStorage'

/**
 * Returns the value that this browser has stored under a key. Where storage is forbidden, values last until the page is
 * left.
 */
export function recall(key: string, place: Place = 'localStorage'): string | undefined {
  try {
    return window[place].getItem(key) ?? undefined
  } catch {
    return undefined
  }
}

export function remember(key: string, value: string, place: Place = 'localStorage'): void {
  try {
    window[place].setItem(key, value)
  } catch {
    // The browser forbids storage, or has no room. The value then lasts until the page is left.
  }
}
