import test from 'ava'
import { matchBase } from '../../../../src/peer/external/match-base.ts'

const CHAT = 'Qwen/Qwen2.5-0.5B-Instruct'

test('a loop with another model of the Hub is refused', t => {
  for (const run of [CHAT, `${CHAT}@main`, `${CHAT}-GGUF:Q4_K_M`])
    t.throws(() => matchBase(run, 'Qwen/Qwen2.5-0.5B'), { code: 'MODEL_MISMATCH', message: /name_or_path/ })
})

test('quantized copies pass, and a folder of another name gets a warning', t => {
  for (const run of [CHAT, `${CHAT}-GGUF:Q4_K_M`, `${CHAT}-GGUF:small.gguf`, 'qwen2.5-0.5b-instruct-q4_k_m.gguf'])
    for (const own of [CHAT, 'unsloth/Qwen2.5-0.5B-Instruct-unsloth-bnb-4bit'])
      t.is(matchBase(run, own), undefined, run)
  t.regex(matchBase(CHAT, '/models/base')!, /unless these are one model/)
  t.regex(matchBase('base', CHAT)!, /unless these are one model/)
})
