/**
 * This name in `data.paths` means the text that ships with this package. Every peer has it, so a run needs no files.
 */
export const shippedText = 'builtin:moby-dick'
