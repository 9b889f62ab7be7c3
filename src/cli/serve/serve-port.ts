/** The default port on which a model is served. */
export const SERVE_PORT = 8788
