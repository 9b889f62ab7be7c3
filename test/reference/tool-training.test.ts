import { hash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { examplesIn } from '../../src/compute/data/examples/example-batch.ts'
import { fileWith, jsonl, openFiles } from '../support/data-files.ts'
import { hubFolder, runPython, SMOL_LM, withPython } from '../support/references.ts'

const NEWLINE = 198
const END = 2

const tools = [{ type: 'function', function: { name: 'weather', parameters: { type: 'object', required: ['city'] } } }]
const values = { city: 'Zürich "Nord"', days: [1, 2] }
const conversation = (given: unknown, content: string | null) => [
  { role: 'user', content: 'Is it warm?' },
  { role: 'assistant', content, tool_calls: [{ type: 'function', function: { name: 'weather', arguments: given } }] },
  { role: 'tool', content: 'sunny' },
  { role: 'assistant', content: 'Yes.' },
]

/** SmolLM2's template drops tools, so transformers gets them as text. */
const spelledOut = [
  `You can call these functions:
<tools>
{"type": "function", "function": {"name": "weather", "parameters": {"type": "object", "required": ["city"]}}}
</tools>
To call one, answer with:
<tool_call>
{"name": "<name>", "arguments": <JSON object>}
</tool_call>

Is it warm?`,
  '<tool_call>\n{"name": "weather", "arguments": {"city": "Zürich \\"Nord\\"", "days": [1, 2]}}\n</tool_call>',
  '<tool_response>\nsunny\n</tool_response>',
  'Yes.',
].map((content, i) => ({ role: i % 2 ? 'assistant' : 'user', content }))

withPython(
  "conversations with tool calls get the tokens and loss mask of transformers' apply_chat_template",
  async t => {
    const folder = await hubFolder(SMOL_LM, { weights: false })
    const cases = [
      ...['qwen2_5', 'qwen3_instruct_2507'].map(name => ({ name, tools, messages: conversation(values, '') })),
      { name: 'smollm2', messages: spelledOut },
    ]
    const expected = await runPython<{ jinja: string; input_ids: number[]; assistant_masks: number[] }[]>(
      'render_tool_chats.py',
      { folder, cases },
    )
    const path = fileWith('calls.jsonl', jsonl([{ tools, messages: conversation(JSON.stringify(values), null) }]))
    const validationPaths = [fileWith('held.jsonl', jsonl([{ prompt: 'a', completion: 'b' }]))]
    const file = join(folder, 'tokenizer.json')
    const tokenizer = { kind: 'file', file, sha256: hash('sha256', readFileSync(file)) } as const
    for (const [i, { jinja, input_ids: ids, assistant_masks: mask }] of expected.entries()) {
      const format = { template: { jinja }, begins: [], ends: [END] }
      const { examples } = await openFiles(path, { tokenizer }, { format, validationPaths })
      const { tokens, trained } = examplesIn(examples!.batch([0]))[0]!
      t.deepEqual([...tokens, NEWLINE], ids, cases[i]!.name)
      // TRL also marks the newline behind an end token, which a model never generates.
      t.deepEqual(
        [...trained, false],
        mask.map((bit, at) => bit === 1 && ids[at - 1] !== END),
        cases[i]!.name,
      )
    }
  },
)
