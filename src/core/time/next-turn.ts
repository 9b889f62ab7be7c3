import { setImmediate } from 'node:timers/promises'

/** Resolves when the other tasks of this thread, such as its messages, had their turn. */
export const nextTurn: () => Promise<void> = setImmediate
