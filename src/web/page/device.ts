/** What this device is called until its owner gives it a name. */
export function deviceKind(): 'phone' | 'tablet' | 'computer' {
  if (!matchMedia('(pointer: coarse)').matches) return 'computer'
  return Math.min(screen.width, screen.height) < 600 ? 'phone' : 'tablet'
}

/** Threads that a page may have: one where it cannot share memory. */
export function mostThreads(): number {
  return crossOriginIsolated ? (navigator.hardwareConcurrency ?? 1) : 1
}

/**
 * Returns the default number of threads: half of them, which leaves the device usable, and one on a phone, which would
 * become hot and slow down.
 */
export function usualThreads(): number {
  return deviceKind() === 'phone' ? 1 : Math.max(1, Math.floor(mostThreads() / 2))
}

/** Whether the browser computes on a real GPU, and not on one that the processor imitates. */
export async function hasGpu(): Promise<boolean> {
  // A browser that refuses an adapter has no GPU to offer.
  const adapter = await navigator.gpu?.requestAdapter().catch(() => null)
  return adapter ? !adapter.info.isFallbackAdapter : false
}

/** A feature without which no page can train; undefined if all are there. */
export function missingFeature(): string | undefined {
  return ['WebAssembly', 'Worker', 'indexedDB'].find(name => !(name in window))
}
