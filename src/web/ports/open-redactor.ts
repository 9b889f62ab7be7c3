/** A page scans nothing: the patterns would not fit into its bundle. */
export const openRedactor = async (): Promise<undefined> => undefined
