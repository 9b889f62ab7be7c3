import type { Command } from 'commander'
import { integer, number } from '../options/arguments.ts'
import { writingModelArgument } from '../options/path-options.ts'
import { addWriterOptions } from '../options/writer-options.ts'
import { addCommand, lazily, type Runner } from './command.ts'

export function addGenerate(program: Command, run: Runner): void {
  const command = addCommand(program, {
    name: 'generate',
    summary: 'Generate text with a trained or pretrained model',
    description: 'The same model, prompt, options and seed give the same text.',
    examples: [
      ['murmur generate runs/murmuration --prompt "The whale "', 'Continue a prompt'],
      ['murmur generate runs/murmuration --chat --prompt "Hello"', 'Ask a fine-tuned model'],
      ['murmur generate runs/murmuration --tokens 500 --temperature 0.5', 'Generate longer, less random text'],
      ['murmur generate runs/murmuration --temperature 0', 'Always pick the most probable token'],
      [
        'murmur generate HuggingFaceTB/SmolLM2-135M-Instruct --prompt "The whale"',
        'Use a model from the Hugging Face Hub',
      ],
    ],
  })
    .addArgument(writingModelArgument())
    .option('--prompt <text>', 'Text to continue', '\n')
    .option('--chat', "Answer the prompt as a user's message, with the chat template")
    .option('--tokens <n>', 'Tokens to generate', integer(0), 200)
    .option('--temperature <t>', 'Randomness; 0 always picks the most probable token', number(0), 0.8)
    .option('--top-k <k>', 'Sample from the k most probable tokens only; 0 samples from all', integer(0), 0)
    .option(
      '--top-p <p>',
      'Nucleus sampling: keep the most probable tokens up to this total probability',
      number(0, 1),
      1,
    )
    .option('--seed <n>', 'Random seed', integer(0), 0)
  addWriterOptions(command).action(run(lazily(async () => (await import('../sessions/write-text.ts')).writeText)))
}
