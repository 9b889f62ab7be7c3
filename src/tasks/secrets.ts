import { decodeWhole } from '../compute/data/files/decode-text.ts'
import { messageOf, usage } from '../core/errors.ts'
import { expandHome } from '../core/files/home-directory.ts'
import { readSmallFileSync } from '../core/files/read-small-file.ts'

/**
 * Reads a secret from a variable, or from the file that `<variable>_FILE` names. Arguments would show in `ps`.
 * @returns undefined if neither is set @throws MurmurError `USAGE`
 */
export function readSecret(variable: string, env: NodeJS.ProcessEnv = process.env): string | undefined {
  const { [variable]: value, [`${variable}_FILE`]: path } = env
  if (value && path) throw usage(`Expected either ${variable} or ${variable}_FILE, got both`)
  const secret = (path ? readSecretFile(variable, path) : value)?.trim()
  // An empty secret is most likely a failed substitution. Ignoring it would give each node a random key.
  if (secret === '') throw usage(path ? `${variable}_FILE: ${path} is empty` : `${variable} is set, but empty`)
  return secret
}

function readSecretFile(variable: string, path: string): string {
  try {
    return decodeWhole(readSmallFileSync(expandHome(path)))
  } catch (error) {
    throw usage(`Could not read ${variable}_FILE: ${messageOf(error)}`)
  }
}

/**
 * Returns the invitation in MURMUR_INVITATION or its file. Of a run directory's invitations.txt, it takes the first.
 */
export function invitationFromEnvironment(env: NodeJS.ProcessEnv = process.env): string | undefined {
  return readSecret('MURMUR_INVITATION', env)?.replace(/(#.*)\n\/[\s\S]*/, '$1')
}

/**
 * Whether the run's key or invitation comes from the environment. A user who hides these from `ps` wants no invitation
 * printed to a scheduler's logs either.
 */
export function hasSecretAccess(): boolean {
  return Object.keys(process.env).some(name => /^MURMUR_(RUN_KEY|INVITATION)(_FILE)?$/.test(name))
}
