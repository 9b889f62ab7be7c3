/** Turns a model's name, which may have any characters, into a safe file name. */
export const fileName = (name: string): string => name.replaceAll(/[^\p{L}\p{N}._-]+/gu, '-')
