/** Whether files are read by rules older than this `data.reader`. Without the key, the current rules apply. */
export const readsBefore = (version: number, { reader = Infinity }: { reader?: number | undefined }): boolean =>
  reader < version
