import type { BackendProbe } from '../../compute/engine/choose-backend.ts'
import type { BuiltInBackend } from '../../compute/engine/engine.ts'

/** What `auto` finds in this browser. */
export async function probeBackend(name: BuiltInBackend): Promise<BackendProbe> {
  if (name === 'cpu') return { name, installed: true, works: true, accelerated: false, found: 'computes' }
  const adapter = name === 'webgpu' ? await navigator.gpu?.requestAdapter() : undefined
  if (!adapter) return { name, installed: false, works: false, accelerated: false, found: 'not in this browser' }
  const { description, vendor, isFallbackAdapter } = adapter.info
  return { name, installed: true, works: true, accelerated: !isFallbackAdapter, found: description || vendor }
}
