// Every account of a machine can read a process's arguments, but not its environment.

/** The variable in which a child process gets its real arguments, as JSON. */
const VARIABLE = 'MURMUR_ARGUMENTS'

/** Cuts off what follows the addresses of an invitation or the page of a link, and the password in a URL. */
const withoutSecret = (word: string): string => word.replace(/(?<=\/[^#]*#).+/s, '...').replace(/(?<=:\/\/)[^/@]+@/, '')

const hasSecret = (args: readonly string[]): boolean => args.some(word => withoutSecret(word) !== word)

/** Returns this process's arguments, and overwrites what `ps` shows of them if they hold a secret. */
export function takeArguments(): string[] {
  const passed = process.env[VARIABLE]
  delete process.env[VARIABLE] // this process's own children have other arguments
  const args = process.argv.slice(2)
  if (passed) return JSON.parse(passed)
  if (hasSecret(args)) process.title = ['murmur', ...args.map(withoutSecret)].join(' ')
  return args
}

/** Returns the arguments and variables with which to start a murmur command, so that `ps` never shows its secrets. */
export function hideArguments(args: readonly string[]): { shown: string[]; variables: NodeJS.ProcessEnv } {
  return { shown: args.map(withoutSecret), variables: hasSecret(args) ? { [VARIABLE]: JSON.stringify(args) } : {} }
}
