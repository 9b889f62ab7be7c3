const GIB = 2 ** 30

/**
 * Estimates a tab's free memory. Browsers say how much the whole device has, if anything; a tab gets a part of it, and
 * WebAssembly at most 4 GiB.
 */
export function freeMemory(): number {
  const { deviceMemory = 4 } = navigator as { deviceMemory?: number }
  return Math.min(4, deviceMemory / 2) * GIB
}

/** `deviceMemory` is too rough to refuse a run by. Parameters and activations each have a WebAssembly memory. */
export const obtainableMemory = (): number => 8 * GIB
