/** Fields of a message, in the order of their numbers: name, number, type. */
export type Fields = readonly (readonly [name: string, number: number, type: FieldType])[]

/** `[]` repeats a field; repeated integers of `packed` are one field. Other names are messages. */
export type FieldType = Scalar | MessageName | `${Scalar | MessageName}[]` | 'packed'
type Scalar = 'integer' | 'float' | 'text' | 'bytes'
export type MessageName = keyof typeof messages

/**
 * The subset of onnx.proto (https://github.com/onnx/onnx/blob/main/onnx/onnx.proto) for graphs of dense tensors. The
 * field numbers must match.
 */
export const messages = {
  Attribute: [
    ['name', 1, 'text'],
    ['f', 2, 'float'],
    ['i', 3, 'integer'],
    ['s', 4, 'bytes'],
    ['t', 5, 'Tensor'],
    ['g', 6, 'Graph'],
    ['floats', 7, 'float[]'],
    ['ints', 8, 'integer[]'],
    ['type', 20, 'integer'],
  ],
  Node: [
    ['input', 1, 'text[]'],
    ['output', 2, 'text[]'],
    ['name', 3, 'text'],
    ['op_type', 4, 'text'],
    ['attribute', 5, 'Attribute[]'],
    ['domain', 7, 'text'],
  ],
  Tensor: [
    ['dims', 1, 'packed'],
    ['data_type', 2, 'integer'],
    ['name', 8, 'text'],
    ['raw_data', 9, 'bytes'],
    ['external_data', 13, 'Entry[]'],
    ['data_location', 14, 'integer'],
  ],
  Dimension: [
    ['dim_value', 1, 'integer'],
    ['dim_param', 2, 'text'],
  ],
  Shape: [['dim', 1, 'Dimension[]']],
  TensorType: [
    ['elem_type', 1, 'integer'],
    ['shape', 2, 'Shape'],
  ],
  SequenceType: [['elem_type', 1, 'Type']],
  Type: [
    ['tensor_type', 1, 'TensorType'],
    ['sequence_type', 4, 'SequenceType'],
  ],
  ValueInfo: [
    ['name', 1, 'text'],
    ['type', 2, 'Type'],
  ],
  Graph: [
    ['node', 1, 'Node[]'],
    ['name', 2, 'text'],
    ['initializer', 5, 'Tensor[]'],
    ['input', 11, 'ValueInfo[]'],
    ['output', 12, 'ValueInfo[]'],
  ],
  OperatorSet: [
    ['domain', 1, 'text'],
    ['version', 2, 'integer'],
  ],
  Entry: [
    ['key', 1, 'text'],
    ['value', 2, 'text'],
  ],
  Model: [
    ['ir_version', 1, 'integer'],
    ['producer_name', 2, 'text'],
    ['producer_version', 3, 'text'],
    ['graph', 7, 'Graph'],
    ['opset_import', 8, 'OperatorSet[]'],
    ['metadata_props', 14, 'Entry[]'],
  ],
} as const

/** The values of ONNX's `AttributeProto.AttributeType`. */
export const attributeType = { float: 1, int: 2, string: 3, graph: 5, floats: 6, ints: 7 } as const

/** The values of ONNX's `TensorProto.DataType`. */
export const elementType = { float32: 1, uint8: 2, int32: 6, int64: 7, bool: 9, float16: 10 } as const

/** The newest operator set for which onnxruntime 1.30 has CPU kernels for all operators used here. */
export const OPERATOR_SET = 21
export const INTERMEDIATE_REPRESENTATION = 10
