import { existsSync } from 'node:fs'
import { isWheel } from '../../core/distribution.ts'
import { chooseAccelerator } from '../engine/choose-backend.ts'
import { probeBackend } from '../engine/probe.ts'
import { mayHaveGpu, probePytorch } from '../pytorch/choose-pytorch.ts'
import type { ComputeInit } from './trainer-config.ts'
import { earlyProbe } from './trainer-thread.ts'

/** The device folder of Linux's graphics drivers, through which WebGPU reaches a card that torch does not know. */
const GRAPHICS_DEVICES = '/dev/dri'

/** Finds out whether a fine-tuning with these settings will compute on a GPU, before its trainer exists. */
export async function usesGpu({ backend = 'cpu', threads }: ComputeInit, signal: AbortSignal): Promise<boolean> {
  if (backend === 'cuda' || backend === 'webgpu') return true
  const isAuto = backend === 'auto'
  if ((isAuto || backend === 'pytorch') && mayHaveGpu() && (await (earlyProbe() ?? probePytorch(signal))).accelerated)
    return true
  if (backend === 'tensorflow') return (await probeBackend(backend, { threads, signal })).accelerated
  if (!isAuto || isWheel || !(mayHaveGpu() || existsSync(GRAPHICS_DEVICES))) return false
  return (await chooseAccelerator(name => probeBackend(name, { threads, signal }))) !== undefined
}
