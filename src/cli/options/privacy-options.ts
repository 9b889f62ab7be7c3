import { type Command, Option } from 'commander'

export const shareModelOption = (): Option =>
  new Option('--share-model', 'Let a model go to a wider audience than it had; asked at a terminal')

export const shareSettingsOption = (): Option =>
  new Option('--share-settings', "Send the run's settings although they hold personal details; asked at a terminal")

export const acceptExposureOption = (): Option =>
  new Option(
    '--accept-exposure',
    'Take part although stages, slices or a public run expose your data; asked at a terminal',
  )

export function addRuleOptions(command: Command): Command {
  return command
    .option('--redact-names <file>', 'Also redact the names in this file, one per line; implies --redact')
    .option('--redact-rules <file>', 'YAML file with patterns of your own and values to keep; implies --redact')
}

export function addRedactionOptions(command: Command): Command {
  command
    .option(
      '--redact',
      'Replace addresses, long numbers, passwords and secret keys in your data by placeholders; a run directory remembers this',
    )
    .option(
      '--no-redact',
      'Train on the personal details that your data holds now; a run directory remembers them, and asks about new ones',
    )
  return addRuleOptions(command)
}
