/**
 * Time and peak memory of a LoRA step in murmur and in PEFT, one process after the other. With --memory, PEFT uses gradient checkpointing.
 *
 *   node experiments/fine-tuning/finetune-step.ts --python <with peft> [--model <name>] [--gguf <the same, quantised>] [--context 2048 --memory 2GB]
 */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { parseArgs } from 'node:util'

const { python, model, gguf, context, threads, steps, memory } = parseArgs({
  options: {
    python: { type: 'string', default: 'python3' },
    model: { type: 'string', default: 'HuggingFaceTB/SmolLM2-135M-Instruct' },
    gguf: { type: 'string' },
    context: { type: 'string', default: '512' },
    threads: { type: 'string', default: '2' },
    steps: { type: 'string', default: '4' },
    memory: { type: 'string' },
  },
}).values

function measure(program: string, script: string, args: readonly string[]): { stepSeconds: number; peakBytes: number } {
  const path = join(import.meta.dirname, script)
  return JSON.parse(execFileSync(program, [path, ...args], { encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] }))
}

const flags = Object.entries({ base: gguf ?? model, context, threads, steps, memory }).flatMap(([name, value]) =>
  value ? [`--${name}`, value] : [],
)
const murmur = measure(process.execPath, '../../bin/murmur.js', ['bench', 'finetune', '--json', ...flags])
const peft = measure(python, 'peft-step.py', [model, context, threads, steps, memory ? 'checkpointing' : 'plain'])
console.log(JSON.stringify({ murmur, peft, shareOfTime: murmur.stepSeconds / peft.stepSeconds }, null, 2))
