/**
 * Keeps the screen of a phone or tablet on while it trains: such a device suspends the page together with its screen. Browsers offer it on
 * secure pages alone, release it when the page is hidden, and refuse it to save power.
 */
export class ScreenLock {
  #wanted = false
  #lock: Promise<WakeLockSentinel | undefined> | undefined

  constructor() {
    document.addEventListener('visibilitychange', () => {
      if (document.hidden) this.#lock = undefined
      this.#settle()
    })
  }

  want(wanted: boolean): void {
    this.#wanted = wanted
    this.#settle()
  }

  #settle(): void {
    const isNeeded = this.#wanted && !document.hidden && matchMedia('(pointer: coarse)').matches
    // A browser may refuse the lock to save power. Training goes on while the screen stays on.
    if (isNeeded) this.#lock ??= navigator.wakeLock?.request('screen').catch(() => undefined)
    else {
      void this.#lock?.then(lock => lock?.release())
      this.#lock = undefined
    }
  }
}
