import type { Command } from 'commander'

export function addRuleOptions(command: Command): Command {
  return command
    .option('--redact-names <file>', 'Also redact the names in this file, one per line; implies --redact')
    .option('--redact-rules <file>', 'YAML file with patterns of your own and values to keep; implies --redact')
}

export function addRedactionOptions(command: Command): Command {
  command
    .option(
      '--redact',
      'Replace e-mail addresses, long numbers and secret keys in your data by placeholders; a run directory remembers this',
    )
    .option('--no-redact', 'Train on the personal details in your data as they are; a run directory remembers this too')
  return addRuleOptions(command)
}
