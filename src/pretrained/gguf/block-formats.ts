export { type BlockFormat, blockFormats, formatNumbers, losslessFormat } from '../../compute/weights/block-formats.ts'
