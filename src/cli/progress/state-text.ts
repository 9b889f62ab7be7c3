/** A peer's state for people. Records and JSON keep `lingering`: the peer has finished, and waits for the others. */
export const stateText = (state: string): string => (state === 'lingering' ? 'waiting' : state)
