/** Bytes a millisecond below which a link counts as stuck: 256 kb/s. */
export const SLOWEST_LINK = 32

/** The most that socket buffers and a yamux window hold. */
const MAX_BUFFERED_BYTES = 4 * 1024 * 1024

/** Milliseconds for which bytes may still be travelling after the network has accepted the last of them. */
export const drainMs = (bytes: number): number => Math.min(bytes, MAX_BUFFERED_BYTES) / SLOWEST_LINK
