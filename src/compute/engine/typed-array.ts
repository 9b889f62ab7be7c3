import { bytesOf, type ConstantData, type DataType, sizeOf, type TensorType } from './graph.ts'

/** Converts numbers to the typed array of a type; booleans are 0 and 1. */
export function typedArray(values: Iterable<number>, dtype: DataType): ConstantData {
  switch (dtype) {
    case 'float32':
      return Float32Array.from(values)
    case 'float16':
      throw new TypeError('float16 is internal to the graph: constants are float32 and cast')
    case 'int32':
      return Int32Array.from(values)
    case 'int64':
      return BigInt64Array.from(values, BigInt)
    case 'bool':
      return Uint8Array.from(values)
  }
}

/** The memory of a tensor within a buffer. */
export function arrayOf({ shape, dtype }: TensorType, buffer: ArrayBufferLike, byteOffset: number): ConstantData {
  const make = typedArray([], dtype).constructor as new (of: ArrayBufferLike, at: number, size: number) => ConstantData
  return new make(buffer, byteOffset, sizeOf(shape))
}

export const zerosOf = (type: TensorType): ConstantData => arrayOf(type, new ArrayBuffer(bytesOf(type)), 0)

/** The data of a constant, with a single element repeated. */
export function allElements(data: ConstantData, size: number): ConstantData {
  if (data.length === size) return data
  if (data instanceof BigInt64Array) return new BigInt64Array(size).fill(data[0]!)
  const make = data.constructor as new (size: number) => Float32Array | Int32Array | Uint8Array
  return new make(size).fill(data[0] as number)
}
