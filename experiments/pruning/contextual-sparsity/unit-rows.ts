import type { ModelWriter } from '../../../src/compute/engine/onnx/model-writer.ts'
import { elementType } from '../../../src/compute/engine/onnx/schema.ts'

export const formats = ['int8', 'float32'] as const
export type Format = (typeof formats)[number]

const ZERO_POINT = 128

/**
 * Products with the rows of a matrix that a token selects. MatMulNBits packs its weights when a session opens, so int8
 * uses the plain integer operators here, with one scale for each row.
 */
export class UnitRows {
  readonly #writer: ModelWriter
  readonly #rows: string
  readonly #quantization: { scales: string; zero: string } | undefined

  /** @param kept names the indices of the selected rows */
  constructor(writer: ModelWriter, name: string, rows: readonly Float32Array[], kept: string, format: Format) {
    const width = rows[0]!.length
    const values = new (format === 'int8' ? Uint8Array : Float32Array)(rows.length * width)
    if (format === 'int8') {
      const scales = Float32Array.from(rows, row => row.reduce((most, x) => Math.max(most, Math.abs(x)), 0) / 127)
      for (const [i, row] of rows.entries())
        for (let j = 0; j < width; j++) values[i * width + j] = Math.round(row[j]! / scales[i]!) + ZERO_POINT
      this.#quantization = {
        scales: writer.add('Gather', [writer.constant(`${name}.scales`, scales), kept]),
        zero: writer.constant('zero-point', Uint8Array.of(ZERO_POINT), []),
      }
    } else for (const [i, row] of rows.entries()) values.set(row, i * width)
    this.#writer = writer
    this.#rows = writer.add('Gather', [writer.constant(name, values, [rows.length, width]), kept])
  }

  /** [1, 1, width] -> [1, 1, kept] */
  dot(x: string): string {
    const writer = this.#writer
    if (!this.#quantization) return writer.add('FusedMatMul', [x, this.#rows], { transB: 1 })
    const column = writer.add('Reshape', [x, writer.list([-1, 1])])
    const outputs = [`${x}-codes`, `${x}-scale`, `${x}-zero`] as const
    const [codes, scale, zero] = writer.addMany('DynamicQuantizeLinear', [column], outputs)
    const sums = writer.add('MatMulInteger', [this.#rows, codes, this.#quantization.zero, zero])
    const row = writer.add('Reshape', [
      writer.add('Cast', [sums], { to: elementType.float32 }),
      writer.list([1, 1, -1]),
    ])
    return writer.add('Mul', [row, writer.add('Mul', [this.#quantization.scales, scale])])
  }

  /** [1, 1, kept] -> [1, 1, width] */
  weightedSum(x: string): string {
    const writer = this.#writer
    if (!this.#quantization) return writer.add('MatMul', [x, this.#rows])
    const { scales, zero } = this.#quantization
    const one = writer.constant('unit-scale', Float32Array.of(1), [])
    return writer.add('DynamicQuantizeMatMul', [writer.add('Mul', [x, scales]), this.#rows, one, zero])
  }
}
