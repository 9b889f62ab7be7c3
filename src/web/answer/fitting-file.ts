import type { OfferedFile } from '../api/offered-model.ts'

/** Bytes that a tab takes for each byte of its model's file: 5.8 for SmolLM2-135M in int4, fewer in int8. */
const MEMORY = 6

interface Device {
  /** Bytes of memory that a page may take. */
  free: number
  /** Whether the device's user asked the browser to load little. */
  savesData: boolean
}

/**
 * Returns the most exact file that suits a device, or else the smallest. @param files the offered files, largest first
 */
export function fittingFile(files: readonly OfferedFile[], { free, savesData }: Device): OfferedFile {
  const fitting = savesData ? undefined : files.find(({ bytes }) => bytes * MEMORY <= free)
  return fitting ?? files.at(-1)!
}
