import { writeFile } from 'node:fs/promises'
import type { Command } from 'commander'
import { commandName } from '../../core/command-name.ts'
import { MurmurError } from '../../core/errors.ts'
import { isErrno, storageError } from '../../core/files/storage.ts'
import { addSettingOptions, overridesOf, type SettingOptions } from '../options/setting-options.ts'
import type { CommandContext } from '../terminal/context.ts'
import { addCommand, type Runner } from './command.ts'

export function addInit(program: Command, run: Runner): void {
  const command = addCommand(program, {
    name: 'init',
    summary: 'Write a commented run.yaml with every key and its default',
    examples: [
      ['murmur init', 'Write run.yaml to the current folder'],
      ['murmur init runs/shakespeare.yaml', 'Write another file'],
      ['murmur init --model cnn', 'Write the settings of an image classifier and its data'],
      ['murmur init --steps 500 --set averaging.algorithm=diloco', 'Write some settings with other values'],
      ['murmur init -', 'Print the specification'],
    ],
  })
    .argument('[path]', 'File to write; - prints to stdout', 'run.yaml')
    .option('--model <kind>', 'Kind of model, as listed in docs/reference/run-specification.md', 'gpt')
    .option('--force', 'Overwrite an existing file')
  addSettingOptions(command).action(run(init))
}

interface InitOptions extends SettingOptions {
  model: string
  force?: boolean
}

async function init({ output }: CommandContext, options: InitOptions, path: string): Promise<void> {
  const { model, force = false } = options
  const { commentedSpecification, exampleSpecification } = await import('../../run/specification/documents.ts')
  const { modelKinds } = await import('../../compute/models/registry.ts')
  const kind = modelKinds.find(each => each === model)
  if (!kind) throw unknownModel(model, modelKinds)
  const text = commentedSpecification(exampleSpecification(kind, overridesOf(options)))
  if (path === '-') {
    output.result({ specification: text }, () => text.trimEnd())
    return
  }
  try {
    await writeFile(path, text, { flag: force ? 'w' : 'wx' })
  } catch (error) {
    throw isErrno(error, 'EEXIST') ? fileExists(path) : storageError('write', path, error)
  }
  output.result({ path }, () => `Wrote ${path}; start a run with: ${commandName()} start ${path}`)
}

function unknownModel(model: string, known: readonly string[]): MurmurError {
  const message = `Expected --model to be one of ${known.join(', ')}, got ${model}`
  return new MurmurError({ code: 'USAGE', message, details: { model } })
}

function fileExists(path: string): MurmurError {
  return new MurmurError({ code: 'USAGE', message: `${path} already exists; --force overwrites it`, details: { path } })
}
