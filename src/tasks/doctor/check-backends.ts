import { availableParallelism } from 'node:os'
import type { BackendProbe } from '../../compute/engine/choose-backend.ts'
import { type BackendName, isEager } from '../../compute/engine/engine.ts'
import { type Answer, inChild } from '../../compute/engine/probe-child.ts'
import { probePytorch } from '../../compute/pytorch/choose-pytorch.ts'
import { askPython, INSTALL_PYTORCH } from '../../compute/pytorch/python-worker.ts'
import type { Comparison, TrialSize } from '../../compute/trainer/trial-steps.ts'
import { messageOf } from '../../core/errors.ts'
import type { TaskContext } from '../context.ts'
import type { Finding } from './finding.ts'

export async function pytorchFinding(signal: AbortSignal): Promise<Finding> {
  const { installed, works, accelerated, found, problem } = await probePytorch(signal)
  if (problem)
    return {
      name: 'pytorch',
      status: 'problem',
      found: `${problem.cause}; it computes on ${found}`,
      remedy: problem.remedy,
    }
  if (works)
    return {
      name: 'pytorch',
      status: 'ok',
      found: accelerated ? `${found}; auto uses it for pretrained models` : found,
    }
  return {
    name: 'pytorch',
    status: installed ? 'problem' : 'missing',
    found: found.replace(`: ${INSTALL_PYTORCH}`, ''),
    remedy: INSTALL_PYTORCH,
  }
}

type Trials = Record<string, { works: boolean; found: string }>

/** One finding for each precision in which PyTorch may hold a base or a stage on this machine. */
export async function verifyPytorch({ output, signal }: TaskContext): Promise<Finding[]> {
  output.line('Comparing training steps on pytorch with plain PEFT')
  const { trials } = await askPython<{ trials: Trials }>('verify', {}, signal).catch((error: unknown) => {
    signal.throwIfAborted()
    return { trials: { step: { works: false, found: messageOf(error) } } }
  })
  return Object.entries(trials).map(([precision, { works, found }]) => ({
    name: `pytorch ${precision}`,
    status: works ? 'ok' : 'problem',
    found,
    ...(!works && { remedy: 'choose another --backend, and send us the hardware report below' }),
  }))
}

const TRIALS = new URL('../../compute/trainer/trial-steps', import.meta.url)
const DEADLINE_MS = 300_000

/** The tolerance leaves room for TF32, in which NVIDIA GPUs round the factors of each product to about 5e-4. */
const TOLERANCE = 1e-2

/** Compares each working backend with `cpu`, one after the other so that they do not slow each other down. */
export async function verifyBackends(
  probes: readonly BackendProbe[],
  { output, signal }: TaskContext,
): Promise<Finding[]> {
  const findings: Finding[] = []
  for (const { name, works, accelerated } of probes) {
    if (!works || name === 'cpu') continue
    output.line(`Comparing training steps on ${name} and cpu`)
    const size: TrialSize = accelerated ? 'large' : 'small'
    for (const form of isEager(name) ? ['step'] : ['step', 'stage']) {
      const call = {
        module: TRIALS,
        name: 'compareWithCpu',
        args: [name, size, availableParallelism(), form === 'stage'],
      }
      findings.push(stepFinding(name, await inChild<Comparison>(call, DEADLINE_MS, signal), form))
    }
  }
  return findings
}

export function stepFinding(
  backend: BackendName,
  answer: Answer<Comparison>,
  form = 'step',
): Finding & { comparison?: Comparison } {
  const name = `${backend} ${form}`
  const remedy = `do not train on ${backend}: choose another --backend, and report this output with your GPU and driver`
  if ('reason' in answer) return { name, status: 'problem', found: answer.reason, remedy }

  const comparison = answer.value
  const { of, error } = comparison.worst
  if (error === null || error > TOLERANCE) {
    const found = error === null ? `${of} is not finite` : `${of} differs from cpu by ${(100 * error).toFixed(1)}%`
    return { name, status: 'problem', found, remedy, comparison }
  }
  const { format } = new Intl.NumberFormat('en', { maximumSignificantDigits: 3 })
  const speeds = `${format(comparison.tokensPerSecond)} tokens/s (cpu: ${format(comparison.cpuTokensPerSecond)})`
  const found = `matches cpu within ${error.toExponential(0)}; ${speeds} with ${format(comparison.parameters)} parameters`
  return { name, status: 'ok', found, comparison }
}
