/** The default port of the page through which browsers join. */
export const PAGE_PORT = 8789
