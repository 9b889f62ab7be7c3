import { resolve } from 'node:path'
import { type BackendProbe, chooseBackend } from '../../compute/engine/choose-backend.ts'
import { cudaProvider, missingLibraries, runtimeFolder } from '../../compute/engine/cuda-libraries.ts'
import type { BuiltInBackend } from '../../compute/engine/engine.ts'
import { runtimeRemedy } from '../../compute/engine/platforms.ts'
import { probeBackends } from '../../compute/engine/probe.ts'
import { isWheel } from '../../core/distribution.ts'
import { isErrorCode } from '../../core/errors.ts'
import type { Finding } from './finding.ts'

export const INSTALL_COMMANDS = {
  cuda: 'ONNXRUNTIME_NODE_INSTALL=true node node_modules/onnxruntime-node/script/install.js',
  // npm skips an optional peer dependency unless it is asked to treat it as a regular one.
  tensorflow: 'npm install --no-save --save-prod @tensorflow/tfjs-node-gpu',
}

/** The folder in which the suggested commands work. For a global installation that is never the current directory. */
const project = resolve(runtimeFolder() ?? 'node_modules/onnxruntime-node', '../..')

const remedies: Readonly<Record<BuiltInBackend, string>> = {
  cpu: runtimeRemedy(),
  webgpu: 'needs a GPU with a Vulkan, Metal or Direct3D 12 driver; on Linux, install the vendor driver and libvulkan1',
  cuda: `needs Linux x64, CUDA 13 and cuDNN 9; in ${project} run: ${INSTALL_COMMANDS.cuda}`,
  tensorflow: `needs Linux, CUDA 11 and cuDNN 8; in ${project} run: ${INSTALL_COMMANDS.tensorflow}`,
  javascript: 'reinstall with npm ci',
}

/** The engine's backends, each tested with a small computation in its own process, and the choice of `auto`. */
export async function probeCompute(signal: AbortSignal): Promise<{ probes: BackendProbe[]; findings: Finding[] }> {
  if (isWheel) {
    const found = 'the Python package trains with PyTorch and has no built-in backends'
    return { probes: [], findings: [{ name: 'backends', status: 'missing', found }] }
  }
  const probes = await probeBackends({ signal })
  return { probes, findings: [...probes.map(backendFinding), await choice(probes)] }
}

function backendFinding({ name, installed, works, found }: BackendProbe): Finding {
  if (works) return { name, status: 'ok', found }
  if (name === 'cuda' && installed) return cudaFinding(found)
  const noDevice = found.includes('No supported adapters')
  return { name, status: installed && !noDevice ? 'problem' : 'missing', found, remedy: remedies[name] }
}

function cudaFinding(failure: string): Finding {
  const missing = missingLibraries(cudaProvider()!)
  if (missing.length === 0) {
    return {
      name: 'cuda',
      status: 'problem',
      found: failure,
      remedy: 'check the driver and free memory with nvidia-smi',
    }
  }
  return {
    name: 'cuda',
    status: 'problem',
    found: `cannot find ${missing.join(', ')}`,
    remedy: "install these versions of CUDA and cuDNN and NVIDIA's driver, or add their folders to LD_LIBRARY_PATH",
  }
}

async function choice(probes: readonly BackendProbe[]): Promise<Finding> {
  const found = new Map(probes.map(probe => [probe.name, probe]))
  try {
    const { backend, why } = await chooseBackend(async name => found.get(name)!)
    const proviso = found.get(backend)!.accelerated ? "; cpu where that computes a job's step as fast" : ''
    return { name: 'auto', status: 'ok', found: `${backend}: ${why}${proviso}`, essential: true }
  } catch (error) {
    if (!isErrorCode(error, 'BACKEND_UNAVAILABLE')) throw error
    return {
      name: 'auto',
      status: 'problem',
      found: 'no backend works on this machine',
      remedy: remedies.cpu,
      essential: true,
    }
  }
}
