import { encode } from 'uqr'

/** The width of the white border in cells. Without a border, many cameras do not find the code. */
const BORDER = 2

/** The escape sequence for black on white, whatever the terminal's own colours are. */
const COLORS = '\u001b[38;5;16;48;5;231m'
const RESET = '\u001b[0m'

/** The characters that show two rows of cells in one line of text, one in the upper half and one in the lower. */
const HALVES = [' ', '▄', '▀', '█'] as const

/** Draws a text as a QR code, in lines for a terminal with colours. */
export function qrCode(text: string): string[] {
  const { data, size } = encode(text, { border: BORDER })
  return Array.from({ length: Math.ceil(size / 2) }, (_, line) => {
    const upper = data[2 * line]!
    const lower = data[2 * line + 1]
    const cells = upper.map((dark, column) => HALVES[(dark ? 2 : 0) + (lower?.[column] ? 1 : 0)])
    return `${COLORS}${cells.join('')}${RESET}`
  })
}
