import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Command } from 'commander'
import type { TokenizerConfig } from '../../compute/data/open-tokenizer.ts'
import type { AdapterSettings } from '../../compute/models/adapter.ts'
import { MurmurError } from '../../core/errors.ts'
import type { OpenedCheckpoint } from '../../peer/checkpoint/open-checkpoint.ts'
import { integer } from '../arguments.ts'
import { addCommand, type CommandContext, type Runner } from '../command.ts'
import { connect } from '../connect.ts'
import { describeTokenizer, formatBytes } from '../format.ts'
import { checkpointArgument, dataOption, expertOption, fromOption, modelOption } from '../path-options.ts'
import { requireNothing } from '../require-nothing.ts'
import { version } from '../version.ts'

interface ExportOptions {
  onnx?: string
  huggingface?: string
  batch?: number
  context?: number
  data?: string[]
  model?: string
  expert?: string
  prompt?: string
  from?: string[]
  force?: boolean
}

export function addExport(program: Command, run: Runner): void {
  addCommand(program, {
    name: 'export',
    summary: 'Export a checkpoint to ONNX or Hugging Face format',
    description:
      'The ONNX graph contains the parameters and uses standard ai.onnx operators only. Its input is `input_ids` (int64) for text and `inputs` for images, its output `logits`. The Hugging Face folder loads in transformers, a `gpt` as GPT-2 and a `llama` as Llama; it holds model.safetensors, config.json and tokenizer.json.',
    examples: [
      ['murmur export runs/murmuration --onnx model.onnx', 'Write a graph for batches of any size'],
      ['murmur export runs/murmuration --onnx model.onnx --batch 1 --context 32', 'Write a graph of fixed input shape'],
      [
        'murmur export runs/murmuration --huggingface model/',
        "Write a model for AutoModelForCausalLM.from_pretrained('model/')",
      ],
      ['murmur export runs/a --huggingface model/ --prompt "The court "', 'Write the expert for such text'],
    ],
  })
    .addArgument(checkpointArgument())
    .option('--onnx <file>', 'Write an inference graph for ONNX Runtime')
    .option('--batch <n>', 'Fix the batch size of the ONNX graph (default: any)', integer(1))
    .option('--context <n>', "Set the sequence length of the ONNX graph (default: the model's context)", integer(1))
    .option('--huggingface <folder>', 'Write a model for Hugging Face transformers')
    .addOption(dataOption())
    .addOption(modelOption())
    .option('--prompt <text>', 'Of experts for sequences, export the one for this text')
    .addOption(expertOption())
    .addOption(fromOption())
    .option('--force', 'Overwrite existing files')
    .action(run(exportCheckpoint))
}

async function exportCheckpoint(
  { output, signal }: CommandContext,
  options: ExportOptions,
  path: string,
): Promise<void> {
  const { onnx, huggingface, force = false } = options
  if (onnx === undefined && huggingface === undefined) {
    throw new MurmurError({ code: 'USAGE', message: 'Expected --onnx <file> or --huggingface <folder>, got neither' })
  }
  const { openCheckpoint } = await import('../../peer/checkpoint/open-checkpoint.ts')
  for (const target of [onnx, huggingface]) if (target !== undefined && !force) await requireNothing(target)
  const { onePath } = await import('../../peer/checkpoint/checkpoint-experts.ts')
  const { allParts } = await import('../../peer/checkpoint/checkpoint-parts.ts')
  const found = await openCheckpoint(path, ({ message }) => output.warn(message))
  const { expertsOf } = await import('../../compute/models/registry.ts')
  if (options.prompt !== undefined && expertsOf(found.specification.model) === undefined) {
    const message = `--prompt: expected a model with experts for sequences to choose from, got ${found.path} without any`
    throw new MurmurError({ code: 'USAGE', message })
  }
  const whole = await allParts({ connect }, found, options.from, signal)
  const opened = await onePath({ connect }, whole, options, signal)
  const graph = onnx === undefined ? undefined : await writeOnnx(opened, onnx, options)
  const files = huggingface === undefined ? undefined : await writeFolder(opened, huggingface)
  output.result({ checkpoint: opened.path, step: opened.state.step, onnx: graph, huggingface: files }, () =>
    [
      graph && `Wrote ${graph.path}, ${formatBytes(graph.bytes)}: ${graph.input} [${graph.shape.join(', ')}] -> logits`,
      ...(files?.map(file => `Wrote ${file}`) ?? []),
    ]
      .filter(Boolean)
      .join('\n'),
  )
}

interface WrittenOnnx {
  path: string
  bytes: number
  input: string
  shape: (string | number)[]
}

async function writeOnnx(opened: OpenedCheckpoint, path: string, options: ExportOptions): Promise<WrittenOnnx> {
  const { exportOnnx } = await import('../../compute/engine/export-onnx.ts')
  const { replaceFile } = await import('../../core/replace-file.ts')
  const { storageError } = await import('../../core/storage.ts')
  const { inferenceOf } = await import('../../peer/checkpoint/checkpoint-model.ts')
  const inference = await inferenceOf(opened, options.context, options)
  const { name, model, data } = opened.specification
  const bytes = await exportOnnx(inference, {
    batch: options.batch,
    version: version(),
    metadata: {
      'murmuration.run': opened.state.runId,
      'murmuration.name': name,
      'murmuration.step': String(opened.state.step),
      'murmuration.model': JSON.stringify(model),
      ...(data.kind === 'text' && { 'murmuration.tokenizer': describeTokenizer(data.tokenizer) }),
    },
  })
  await replaceFile(path, temporary => writeFile(temporary, bytes, { flush: true })).catch((error: unknown) => {
    throw storageError('write', path, error)
  })
  const { input } = inference
  return { path, bytes: bytes.length, input: input.name, shape: [options.batch ?? 'batch', ...input.shape.slice(1)] }
}

async function writeFolder(opened: OpenedCheckpoint, folder: string): Promise<string[]> {
  const { openTokenizer, tokenizerJson } = await import('../../compute/data/open-tokenizer.ts')
  const { writeHuggingFace } = await import('../../pretrained/huggingface/write-folder.ts')
  const tokenizer = opened.tokenizer ?? { kind: 'bytes' }
  const { model } = opened.specification
  if (model.kind === 'adapter') return await writeAdapted({ ...opened, tokenizer }, model, folder)
  const { vocabulary } = await openTokenizer(tokenizer, process.cwd())
  return await writeHuggingFace(folder, {
    model,
    state: opened.state,
    tokenizer: await tokenizerJson(tokenizer, process.cwd()),
    endOfText: tokenizer.kind === 'gpt2' ? vocabulary - 1 : undefined,
  })
}

/** The whole model, and the adapter by itself in a folder of its own: transformers looks for a base where it finds one. */
async function writeAdapted(
  opened: OpenedCheckpoint & { tokenizer: TokenizerConfig },
  settings: AdapterSettings,
  folder: string,
): Promise<string[]> {
  const { tokenizerJson } = await import('../../compute/data/open-tokenizer.ts')
  const { adaptedModel } = await import('../../peer/adapters/adapted-model.ts')
  const { writePeft } = await import('../../pretrained/huggingface/write-peft.ts')
  const { writeHuggingFace } = await import('../../pretrained/huggingface/write-folder.ts')
  const { settings: model, memory, ends } = await adaptedModel(opened)
  const files = await writeHuggingFace(folder, {
    model,
    state: { tensors: memory.layout.tensors, parameters: memory.parameters },
    tokenizer: await tokenizerJson(opened.tokenizer, process.cwd()),
    endOfText: ends[0],
  })
  const kind = model.kind === 'gpt' ? 'gpt' : 'llama'
  return [...files, ...(await writePeft(join(folder, 'adapter'), { settings, state: opened.state, kind }))]
}
