import test from 'ava'
import { runText } from '../../../../src/cli/sessions/page-contents.ts'
import { specificationSchema } from '../../../../src/run/specification/schema.ts'

const specificationOf = (...paths: string[]) => specificationSchema.parse({ data: { kind: 'text', paths } })

test('pages get the text that ships with murmur, and files only if their owner says so', async t => {
  const shipped = specificationOf('builtin:moby-dick')
  const files = specificationOf('LICENSE')
  t.is((await runText(shipped, {}))?.length, 136)
  t.is(await runText(files, {}), undefined)
  t.is(await runText(shipped, { own: ['LICENSE'] }), undefined)
  t.is(await runText(specificationOf('builtin:moby-dick', 'LICENSE'), {}), undefined)
  t.deepEqual(
    (await runText(files, { isShared: true }))?.map(({ name }) => name),
    ['LICENSE'],
  )
  t.is((await runText(files, { own: ['builtin:moby-dick'] }))?.length, 136)
  t.is((await runText(files, { own: ['test/fixtures/inputs/mixed'], isShared: true }))?.length, 1)
})
