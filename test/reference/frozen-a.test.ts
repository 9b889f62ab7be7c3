import { resolve } from 'node:path'
import { layoutParameters } from '../../src/core/model/layout.ts'
import { adapterStep, chat } from '../support/adapter-step.ts'
import { fileWith, folderWith } from '../support/data-files.ts'
import { ggufFile } from '../support/gguf-file.ts'
import { python, withPython } from '../support/references.ts'
import { relativeError } from '../support/relative-error.ts'
import { tinyLlama } from '../support/tiny-gguf.ts'

Object.assign(process.env, {
  MURMUR_PYTHON: python,
  PYTHONPATH: resolve(import.meta.dirname, '../../python/src'),
  XDG_CACHE_HOME: folderWith({}),
  CUDA_VISIBLE_DEVICES: '',
  OMP_NUM_THREADS: '1',
})

withPython('a frozen A has no gradient and leaves that of B as it was, on both backends', async t => {
  const llama = tinyLlama()
  const base = fileWith(
    'base.gguf',
    ggufFile({ ...llama, metadata: { ...llama.metadata, 'llama.context_length': 300 } }),
  )
  const step = (backend: 'cpu' | 'pytorch', frozenA: boolean) =>
    adapterStep(
      base,
      ['When?', 'Why?', 'Who?', 'How?'].map(question => chat(question, 'So.')),
      folderWith({}),
      { backend, threads: 1 },
      { frozenA },
    )
  const { gradient: expected, state } = await step('cpu', false)
  for (const { name, offset, length } of layoutParameters(state.tensors.map(tensor => ({ ...tensor, part: '' })))
    .tensors) {
    if (name.includes('lora_A')) expected.fill(0, offset, offset + length)
  }
  for (const backend of ['cpu', 'pytorch'] as const)
    t.true(relativeError((await step(backend, true)).gradient, expected) < 1e-4, backend)
})
