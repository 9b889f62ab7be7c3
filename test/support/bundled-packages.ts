import { cachedBundle } from './cached-bundle.ts'

/** Each consists of up to hundreds of modules, which most test processes would find and link anew. The first two are AVA's. */
const SPECIFIERS = [
  'concordance',
  'globby',
  'zod',
  '@tensorflow/tfjs-core/dist/register_all_gradients.js',
  '@tensorflow/tfjs-core/dist/public/chained_ops/register_all_chained_ops.js',
]

/** The Node option with which a process loads these packages from a few files. */
export function bundledPackages(): Promise<string> {
  const entries = new Map(SPECIFIERS.map(specifier => [specifier, specifier]))
  return cachedBundle({ name: 'packages', inputs: [import.meta.filename], entries })
}
