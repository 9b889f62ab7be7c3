import { type BackendProbe, chooseBackend } from '../../compute/engine/choose-backend.ts'
import type { BackendName } from '../../compute/engine/engine.ts'
import { runtimeRemedy } from '../../compute/engine/platforms.ts'
import { probeBackends } from '../../compute/engine/probe.ts'
import { isErrorCode } from '../../core/errors.ts'
import type { Finding, Probe } from './finding.ts'

const remedies: Readonly<Record<BackendName, string>> = {
  cpu: runtimeRemedy(),
  webgpu: 'needs a GPU with a Vulkan, Metal or Direct3D 12 driver; on Linux, install the vendor driver and libvulkan1',
  cuda: 'on Linux x64 with CUDA 13 and cuDNN 9, run ONNXRUNTIME_NODE_INSTALL=true node node_modules/onnxruntime-node/script/install.js',
  tensorflow:
    'run npm install --no-save --save-prod @tensorflow/tfjs-node-gpu (Linux, CUDA 11 and cuDNN 8) or @tensorflow/tfjs-node (CPU); both download libtensorflow, hundreds of MB',
  javascript: 'reinstall with npm ci',
}

/** The engine's backends, each tested with a small computation in its own process, and the choice of `auto`. */
export const probeCompute: Probe = async signal => {
  const probes = await probeBackends({ signal })
  return [...probes.map(backendFinding), await choice(probes)]
}

function backendFinding({ name, installed, works, found }: BackendProbe): Finding {
  if (works) return { name, status: 'ok', found }
  const noDevice = found.includes('No supported adapters')
  return { name, status: installed && !noDevice ? 'problem' : 'missing', found, remedy: remedies[name] }
}

async function choice(probes: readonly BackendProbe[]): Promise<Finding> {
  const found = new Map(probes.map(probe => [probe.name, probe]))
  try {
    const { backend, why } = await chooseBackend(async name => found.get(name)!)
    return { name: 'auto', status: 'ok', found: `${backend}: ${why}`, essential: true }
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
