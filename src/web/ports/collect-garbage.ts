/** Does nothing, because browsers free memory when they need some. */
export function collectGarbage(): void {}
