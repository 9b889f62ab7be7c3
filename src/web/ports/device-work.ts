// In browsers, this file replaces exchange/sparse/device-work.ts: see `browser` in package.json.

/** A page has no PyTorch, so it need not load the code that calls it. */
export const DeviceWork = { open: async (): Promise<undefined> => undefined } as never
