/** A page's trainer scans nothing: `file-questions.ts` has done that, and only it loads the patterns. */
export const openRedactor = async (): Promise<undefined> => undefined
