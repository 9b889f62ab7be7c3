import { type Command, Option } from 'commander'
import { usage } from '../../core/errors.ts'
import type { Exported, ExportOptions } from '../../tasks/export/export-model.ts'
import { formatBytes } from '../../tasks/format.ts'
import { requireNothing } from '../../tasks/output-files.ts'
import { integer } from '../options/arguments.ts'
import {
  dataOption,
  expertOption,
  fromOption,
  languageModelArgument,
  modelOption,
  noExpertOption,
} from '../options/path-options.ts'
import type { CommandContext } from '../terminal/context.ts'
import { addCommand, type Runner } from './command.ts'

export function addExport(program: Command, run: Runner): void {
  addCommand(program, {
    name: 'export',
    summary: 'Export a model to Hugging Face, GGUF or ONNX format',
    description:
      'The ONNX graph contains the parameters and uses standard ai.onnx operators only. Its input is `input_ids` (int64) for text and `inputs` for images, its output `logits`. The Hugging Face folder loads in transformers, a `gpt` as GPT-2 and a `llama` as Llama; the GGUF file loads in llama.cpp, and with the Modelfile beside it in Ollama. Both have the tokenizer, chat template and end tokens, and a LoRA adapter merged into the weights. The adapter alone, for PEFT, is in the subfolder adapter/.',
    examples: [
      ['murmur export runs/murmuration --onnx model.onnx', 'Write a graph for batches of any size'],
      ['murmur export runs/murmuration --onnx model.onnx --batch 1 --context 32', 'Write a graph of fixed input shape'],
      [
        'murmur export runs/murmuration --huggingface model/',
        "Write a model for AutoModelForCausalLM.from_pretrained('model/')",
      ],
      ['murmur export runs/murmuration --gguf model.gguf', 'Write a model for llama.cpp and Ollama'],
      [
        'murmur export runs/a --huggingface model/ --prompt "The court "',
        'Export the expert that this prompt is routed to',
      ],
    ],
  })
    .addArgument(languageModelArgument())
    .option('--onnx <file>', 'Write an inference graph for ONNX Runtime')
    .option('--batch <n>', 'Fix the batch size of the ONNX graph (default: any)', integer(1))
    .option('--context <n>', "Set the sequence length of the ONNX graph (default: the model's context)", integer(1))
    .option('--huggingface <folder>', 'Write a model for Hugging Face transformers, with a model card')
    .option('--site-names', "List each site's name and results in the model card (default: totals only)")
    .option(
      '--peft <folder>',
      'Write the LoRA adapter or soft prompt for PEFT, with the base if PEFT could not find it',
    )
    .option('--gguf <file>', 'Write a model for llama.cpp and Ollama')
    .addOption(
      new Option(
        '--weights <format>',
        "Precision of the GGUF file; base is the nearest to the base model's (default: float16)",
      ).choices(['float32', 'float16', 'bfloat16', 'int8', 'int4', 'base']),
    )
    .addOption(
      new Option(
        '--dtype <type>',
        "Precision of the Hugging Face folder; base keeps the base model's (default: float32)",
      ).choices(['float32', 'float16', 'bfloat16', 'base']),
    )
    .addOption(dataOption())
    .addOption(modelOption())
    .option('--prompt <text>', 'With sequence-routed experts, export the one that this text is routed to')
    .addOption(expertOption())
    .addOption(noExpertOption())
    .addOption(fromOption())
    .option('--force', 'Overwrite existing files')
    .action(run(runExport))
}

async function runExport(
  context: CommandContext,
  options: ExportOptions & { force?: boolean },
  path: string,
): Promise<void> {
  const targets = [options.onnx, options.huggingface, options.peft, options.gguf].filter(target => target !== undefined)
  if (targets.length === 0)
    throw usage('Expected --huggingface <folder>, --gguf <file> or --onnx <file>, got none of them')
  if (options.weights !== undefined && options.gguf === undefined)
    throw usage('Expected --gguf beside --weights: for --huggingface, use --dtype')
  if (options.dtype !== undefined && options.huggingface === undefined)
    throw usage('Expected --huggingface beside --dtype: for --gguf, use --weights')
  const { modelfileOf } = await import('../../tasks/export/write-gguf-model.ts')
  if (options.gguf !== undefined) targets.push(modelfileOf(options.gguf))
  if (!options.force) for (const target of targets) await requireNothing(target)
  const { exportModel } = await import('../../tasks/export/export-model.ts')
  const view = await context.output.taskProgress()
  view.show(() => [`exporting to ${targets.join(', ')}`])
  const exported = await exportModel(context, path, options).finally(() => view.stop())
  context.output.result(exported, () => describe(exported))
}

function describe({ onnx, huggingface = [], peft = [], gguf }: Exported): string {
  return [
    onnx && `Wrote ${onnx.path}, ${formatBytes(onnx.bytes)}: ${onnx.input} [${onnx.shape.join(', ')}] -> logits`,
    ...[...huggingface, ...peft].map(file => `Wrote ${file}`),
    gguf && `Wrote ${gguf.path}, ${formatBytes(gguf.bytes)} in ${gguf.weights}`,
    gguf?.modelfile && `Wrote ${gguf.modelfile}, for \`ollama create <name> -f\``,
  ]
    .filter(Boolean)
    .join('\n')
}
