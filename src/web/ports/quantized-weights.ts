import { type GraphWeights, nameOf, valuesOf } from '../../compute/decoder/graph-weights.ts'
import type { ModelWriter } from '../../compute/engine/onnx/model-writer.ts'
import type { Matrix } from '../../compute/models/description.ts'
import { type ModelMemory, tensorOf } from '../../compute/models/model-memory.ts'

/**
 * Writes the parameters into the graph, its matrices as integers with a scale for each output: ONNX Runtime's WebAssembly has no fast
 * product with blocks, and takes ten times as long for one.
 */
export class QuantizedWeights implements GraphWeights {
  readonly roundsAlike = false
  readonly #memory: ModelMemory

  /** The weights get 8 bits, however few are asked for. */
  constructor(memory: ModelMemory, _bits: 4 | 8) {
    this.#memory = memory
  }

  vector(writer: ModelWriter, tensor: string): string {
    return writer.constant(tensor, tensorOf(this.#memory, tensor))
  }

  /**
   * Appends a product with a matrix. It rounds all rows of x by one scale, so they are brought to one size before: a
   * single large value would cost the others their precision.
   */
  multiply(writer: ModelWriter, x: string, matrix: Matrix): string {
    const { inputs, outputs, bias } = matrix
    const name = nameOf(matrix)
    const { codes, scales } = columns(valuesOf(this.#memory, matrix), matrix)
    const largest = writer.add('ReduceMax', [writer.add('Abs', [x]), writer.list([-1])], { keepdims: 1 })
    const size = writer.add('Add', [largest, writer.constant('least', Float32Array.of(1e-12), [])])
    const product = writer.add('DynamicQuantizeMatMul', [
      writer.add('Div', [x, size]),
      writer.constant(`${name}.codes`, codes, [inputs, outputs]),
      writer.constant(`${name}.scales`, scales),
      writer.constant(`${outputs}-middles`, new Uint8Array(outputs).fill(MIDDLE)),
    ])
    const result = writer.add('Mul', [product, size])
    return bias === undefined ? result : writer.add('Add', [result, this.vector(writer, bias)])
  }
}

/** The code of 0. */
const MIDDLE = 128

/** Quantizes a matrix to codes [inputs, outputs], with a scale for each output. */
function columns(values: Float32Array, { inputs, outputs, transposed }: Matrix) {
  const codes = new Uint8Array(inputs * outputs)
  const scales = new Float32Array(outputs)
  const [alongInputs, alongOutputs] = transposed ? [1, inputs] : [outputs, 1]
  for (let output = 0; output < outputs; output++) {
    const first = output * alongOutputs
    let most = 0
    for (let i = 0; i < inputs; i++) most = Math.max(most, Math.abs(values[first + i * alongInputs]!))
    scales[output] = most / 127
    const inverse = most === 0 ? 0 : 127 / most
    // Typed arrays cut fractions off.
    for (let i = 0; i < inputs; i++) {
      codes[i * outputs + output] = values[first + i * alongInputs]! * inverse + MIDDLE + 0.5
    }
  }
  return { codes, scales }
}
