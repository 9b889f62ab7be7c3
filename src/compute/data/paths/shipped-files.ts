import { fileURLToPath } from 'node:url'

const texts = new URL('../../../../texts/', import.meta.url)

/** The folder of the built-in text, with a file for each chapter; texts/README.md names its source. */
export const shippedTextFolder = fileURLToPath(new URL('moby-dick', texts))

/** A byte-pair encoding of 2,048 tokens, made from that text. */
export const shippedTokenizer = fileURLToPath(new URL('moby-dick-tokenizer.json', texts))

/** The examples of `murmur demo --fine-tune`. */
export const shippedExamplesFolder = fileURLToPath(new URL('help-desk', texts))
