import type { Command, Help, Option } from 'commander'
import { commonOptions, groupOptions } from './option-groups.ts'

/** A command line to copy, and what it does. */
export type Example = readonly [line: string, what: string]

type Section = readonly [heading: string, rows: readonly (readonly [term: string, description: string])[]]

const SHORT_EXAMPLES = 3
const COMMON_COMMANDS = 'demo data start join status invite dashboard report evaluate serve export doctor'.split(' ')

const examples = new WeakMap<Command, readonly Example[]>()

/** Sets the examples in a command's help. `-h` shows only the first few, so put the commonest uses first. */
export function setExamples(command: Command, list: readonly Example[]): Command {
  examples.set(command, list)
  return command
}

/** Formats a command's help: one screen for `-h`, and everything for `--help`. Both begin with examples. */
export function formatHelp(command: Command, help: Help): string {
  const isShort = command.args.includes('-h') && !command.args.includes('--help')
  const wrap = (text: string) => help.boxWrap(text, help.helpWidth ?? 80)
  const shown = examplesOf(command).slice(0, isShort ? SHORT_EXAMPLES : undefined)
  const commands = help.visibleCommands(command)
  const omitted = isShort && !command.parent ? commands.filter(each => !COMMON_COMMANDS.includes(each.name())) : []
  const listed = commands.filter(each => !omitted.includes(each))
  const groups: [string, Option[]][] = isShort
    ? [['Options', commonOptions(command)]]
    : groupOptions(command, help.visibleOptions(command))
  const sections: Section[] = [
    ['Arguments:', help.visibleArguments(command).map(each => [each.name(), help.argumentDescription(each)])],
    ...[...Map.groupBy(listed, each => (!isShort && each.helpGroup()) || 'Commands:')].map(
      ([heading, members]): Section => [heading, members.map(each => [each.name(), help.subcommandDescription(each)])],
    ),
    ...groups.map(
      ([heading, options]): Section => [`${heading}:`, options.map(each => [each.flags, help.optionDescription(each)])],
    ),
  ]
  const paragraphs = [
    `Usage: ${help.commandUsage(command)}`,
    wrap(command.summary()),
    ['Examples:', ...shown.map(([line, what]) => `  $ ${line}\n      ${what}`)].join('\n'),
    !isShort && wrap(command.description()),
    ...sections.map(section => formatSection(section, help)),
    omitted.length > 0 && wrap(`Other commands: ${omitted.map(each => each.name()).join(', ')}.`),
    commands.length > 0 && `Run \`${pathOf(command)} <command> -h\` for a command's examples and options.`,
    isShort && `Run \`${pathOf(command)} --help\` for the full help.`,
  ]
  return `${paragraphs.filter(Boolean).join('\n\n')}\n`
}

function formatSection([heading, rows]: Section, help: Help): string {
  if (rows.length === 0) return ''
  const width = Math.max(...rows.map(([term]) => term.length))
  return [heading, ...rows.map(([term, description]) => help.formatItem(term, width, description, help))].join('\n')
}

/** Returns a command's examples. A command that only holds subcommands shows the first example of each. */
function examplesOf(command: Command): readonly Example[] {
  return examples.get(command) ?? command.commands.flatMap(each => examplesOf(each).slice(0, 1))
}

function pathOf(command: Command): string {
  return command.parent ? `${pathOf(command.parent)} ${command.name()}` : command.name()
}
