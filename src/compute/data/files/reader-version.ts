/** Whether files are read by rules older than this `data.reader`. Without the key, the current rules apply. */
export const readsBefore = (version: number, { reader = Infinity }: { reader?: number | undefined }): boolean =>
  reader < version

/** Names the rules in the key of cached tokens. Raise the number when the same file would give other tokens. */
export const rulesOf = ({ reader = 7 }: { reader?: number | undefined }): number => reader
