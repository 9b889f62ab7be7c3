import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { externalSpecification } from '../../../../src/peer/external/external-specification.ts'
import type { ExternalTrainer } from '../../../../src/peer/external/external-trainer.ts'
import { loopModelOf } from '../../../../src/peer/starting/setup/loop-model.ts'
import { openOwnRun } from '../../../../src/run/opening/open-own-run.ts'
import { runFolder } from '../../../support/run-folder.ts'

async function algorithmOf(t: ExecutionContext, backend: string, name: string, isUnique = true) {
  const tensors = [{ name, shape: [4, 4] }]
  const directory = join((await runFolder(t)).folder, 'run')
  await using resources = new AsyncDisposableStack()
  const init = {
    directory,
    audience: 'others' as const,
    sharedWith: 'invited' as const,
    isUnique,
    loop: loopModelOf({ external: { backend, tensors } as unknown as ExternalTrainer }),
  }
  const run = await openOwnRun(externalSpecification({ tensors }, {}), init, resources, new AbortController().signal)
  return run.specification.averaging.algorithm
}

test('a loop gets sparse for LoRA on a GPU, unless other peers must arrive at its id by themselves', async t => {
  t.is(await algorithmOf(t, 'pytorch cuda', 'q.lora_A.default.weight'), 'sparse')
  t.is(await algorithmOf(t, 'pytorch cpu', 'q.lora_A.default.weight'), 'pairwise')
  t.is(await algorithmOf(t, 'pytorch cuda', 'q.weight'), 'pairwise')
  t.is(await algorithmOf(t, 'pytorch cuda', 'q.lora_A.default.weight', false), 'pairwise')
})
