import test from 'ava'
import { Corpus } from '../../../../../src/compute/data/documents/corpus.ts'
import { strangeness, textKindOf } from '../../../../../src/compute/data/documents/text-kind.ts'
import { findDocuments } from '../../../../../src/compute/data/paths/find-documents.ts'
import { shippedText } from '../../../../../src/compute/data/paths/placeholders.ts'

function open(t: { teardown(close: () => void): void }, ...paths: string[]): Corpus {
  const corpus = new Corpus(findDocuments(paths, process.cwd()))
  t.teardown(() => corpus.close())
  return corpus
}

/** 200 passages of a text. */
function passages(corpus: Corpus): string[] {
  return Array.from({ length: 200 }, (_, i) => {
    const bytes = new Uint8Array(200)
    corpus.read(Math.floor(((i + 0.9) / 200) * (corpus.bytes - 200)), bytes)
    return new TextDecoder().decode(bytes)
  })
}

test('a program is strange to whom learned from a novel, and each text is not to itself', t => {
  const [novel, program] = [open(t, shippedText), open(t, 'src')]
  const share = (of: Corpus, learned: Corpus) => {
    const kind = textKindOf(learned)
    return passages(of).filter(passage => strangeness(passage, kind) > 0).length / 200
  }
  t.true(share(novel, novel) < 0.15)
  t.true(share(program, program) < 0.15)
  t.true(share(program, novel) > 0.8)
})

test('fewer words say less', t => {
  const kind = textKindOf(open(t, shippedText))
  const strange = 'const { hash } = await fetchJson(url)'
  t.true(strangeness(strange.repeat(3), kind) > 0)
  t.is(strangeness('Hello email', kind), 0)
  t.is(strangeness('', kind), 0)
})
