import { spawnSync } from 'node:child_process'
import { globSync, statSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { isInstalled } from './eager/packages.ts'

/** The CUDA provider opens this library on demand, so it is not among the linked ones. */
const CUDNN = 'libcudnn.so.9'

/** The folder of the onnxruntime-node package, if it is installed. */
export function runtimeFolder(): string | undefined {
  if (!isInstalled('onnxruntime-node')) return undefined
  return dirname(createRequire(import.meta.url).resolve('onnxruntime-node/package.json'))
}

/** The path of ONNX Runtime's CUDA provider. Until the user installs it, it is an empty file: bin/trim-packages.js. */
export function cudaProvider(): string | undefined {
  const root = runtimeFolder()
  if (!root) return undefined
  return globSync(`bin/*/${process.platform}/${process.arch}/*onnxruntime_providers_cuda.*`, { cwd: root })
    .map(file => join(root, file))
    .find(path => statSync(path).size > 0)
}

/**
 * Lists the libraries that the provider needs and the dynamic loader cannot find. ONNX Runtime's own error names at
 * most one.
 */
export function missingLibraries(provider: string, onDemand: string = CUDNN): string[] {
  const env = { ...process.env, LC_ALL: 'C', LD_PRELOAD: onDemand }
  const { stdout, stderr, error } = spawnSync('ldd', [provider], { env, encoding: 'utf8', timeout: 10_000 })
  if (error) return []
  const linked = Array.from(stdout.matchAll(/(\S+) => not found/g), match => match[1]!)
  return [...new Set(stderr.includes('cannot be preloaded') ? [...linked, onDemand] : linked)]
}
