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
