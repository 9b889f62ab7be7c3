import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'ava'
import { strangeness } from '../../../../src/compute/data/documents/text-kind.ts'
import { shippedText } from '../../../../src/compute/data/paths/placeholders.ts'
import { noteTextKind, readTextKind } from '../../../../src/pretrained/variants/text-kind-file.ts'

test('the kind of text that a variant learned from is beside its file', async t => {
  const folder = await mkdtemp(join(tmpdir(), 'murmur-kind-'))
  t.teardown(() => rm(folder, { recursive: true }))
  const model = join(folder, 'model.gguf')
  t.is(await readTextKind(model), undefined)
  await noteTextKind(model, [shippedText])
  const kind = await readTextKind(model)
  t.is(strangeness('The captain of the ship looked at the whale and said nothing to his men.', kind!), 0)
  t.true(strangeness('const { hash } = await fetchJson(url)'.repeat(3), kind!) > 0)
  await writeFile(join(folder, 'model.text-kind.json'), '{"mean":1,"spread":1,"costs":"AAAA"}')
  await t.throwsAsync(readTextKind(model), { code: 'CHECKPOINT_INVALID', message: /text-kind\.json/ })
  await noteTextKind(model, undefined)
  t.is(await readTextKind(model), undefined)
})
