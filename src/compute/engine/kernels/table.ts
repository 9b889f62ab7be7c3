import { normalizationKernels } from './activation.ts'
import { blockKernels } from './blocks.ts'
import { convolutionKernels } from './convolution.ts'
import { divisionKernels, elementwiseKernels } from './elementwise.ts'
import { imageKernels } from './images.ts'
import { indexingKernels, scatterKernels } from './indexing.ts'
import { poolingKernels } from './pooling.ts'
import { einsumKernels, productKernels } from './products.ts'
import { countingKernels, reductionKernels } from './reductions.ts'
import type { KernelRules } from './rule.ts'
import { shapingKernels } from './shaping.ts'

const shape = 'the shape of its result depends on values, and tracing needs fixed shapes'
const strings = 'operates on strings'
const complex = 'operates on complex numbers'
const host = 'needs a browser'
const unused = 'no tfjs operation calls it: the operation of that name uses other kernels'
const unwritten = 'can be traced, but has no rule yet'

/** Kernels of tfjs without a rule, each with the reason. */
export const untracedKernels: Readonly<Record<string, string>> = {
  BroadcastArgs: 'its result is a shape',
  BroadcastTo: unused,
  Complex: complex,
  ComplexAbs: complex,
  CropAndResize: unwritten,
  Dilation2D: unwritten,
  Dilation2DBackpropFilter: unwritten,
  Dilation2DBackpropInput: unwritten,
  Draw: host,
  FFT: complex,
  FromPixels: host,
  IFFT: complex,
  Imag: complex,
  LogicalXor: unused,
  LogSoftmax: unused,
  LowerBound: unused,
  MatrixBandPart: unused,
  MaxPoolWithArgmax: unwritten,
  Multinomial: 'draws from a distribution that is computed at run time; tf.dropout is the only traced random operation',
  NonMaxSuppressionV3: shape,
  NonMaxSuppressionV4: shape,
  NonMaxSuppressionV5: shape,
  Pool: unused,
  RaggedGather: shape,
  RaggedRange: shape,
  RaggedTensorToTensor: shape,
  Real: complex,
  RotateWithOffset: unwritten,
  SparseFillEmptyRows: shape,
  SparseReshape: 'its result is a shape',
  SparseSegmentMean: shape,
  SparseSegmentSum: shape,
  StaticRegexReplace: strings,
  StringNGrams: strings,
  StringSplit: strings,
  StringToHashBucketFast: strings,
  Transform: unwritten,
  Unique: shape,
  UpperBound: unused,
}

/** Every tfjs kernel that can be traced. */
export const kernelTable: KernelRules = {
  ...blockKernels,
  ...convolutionKernels,
  ...countingKernels,
  ...divisionKernels,
  ...einsumKernels,
  ...elementwiseKernels,
  ...imageKernels,
  ...indexingKernels,
  ...normalizationKernels,
  ...poolingKernels,
  ...productKernels,
  ...reductionKernels,
  ...scatterKernels,
  ...shapingKernels,
}
