import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { plainChat } from '../../../../src/compute/data/chat/chat-template.ts'
import { openLanguageModel } from '../../../../src/run/model/open-language-model.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { freshCheckpoint } from '../../../support/fresh-checkpoint.ts'

const { signal } = new AbortController()

async function open(path: string) {
  const fetchShards = () => Promise.reject(new Error('Expected no connection'))
  const onProblem = (problem: Error) => {
    throw problem
  }
  return await openLanguageModel(path, { fetchShards, audience: 'home' }, onProblem, signal)
}

async function folder(t: ExecutionContext): Promise<string> {
  const path = await mkdtemp(join(tmpdir(), 'murmur-language-model-'))
  t.teardown(() => rm(path, { recursive: true }))
  return path
}

test('opens a run directory with the name of its run', async t => {
  const path = await folder(t)
  const model = { layers: 1, width: 8, heads: 2, context: 16 }
  const specification = parseSpecification(JSON.stringify({ name: 'fox', model }))
  const checkpoint = await freshCheckpoint(join(path, 'checkpoints'), specification)
  const opened = await open(path)
  t.like(opened, { name: 'fox', path: checkpoint, step: 50, begins: [], ends: [], settings: { kind: 'gpt', ...model } })
  t.is(opened.memory.parameters.length, opened.memory.layout.length)
  t.is(opened.model.context, 16)
  t.is(opened.tokenizer.vocabulary, 256)
  t.is(opened.chat, plainChat)
})

test('a model without a template continues the text of the conversation', t => {
  const [system, question, answer] = [
    { role: 'system', content: 'Moby Dick' },
    { role: 'user', content: 'The whale' },
    { role: 'assistant', content: ' dives.' },
  ] as const
  t.is(plainChat([question]), 'The whale')
  t.is(plainChat([system, question, answer, question]), 'Moby Dick\nThe whale dives.\nThe whale')
})
