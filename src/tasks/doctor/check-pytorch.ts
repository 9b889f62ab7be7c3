import { probePytorch } from '../../compute/pytorch/choose-pytorch.ts'
import { askPython, INSTALL_PYTORCH } from '../../compute/pytorch/python-worker.ts'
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
