import { basename, resolve } from 'node:path'
import { verifyModule } from '../../compute/models/load-module.ts'
import { MurmurError } from '../../core/errors.ts'
import { expandHome } from '../../core/files/home-directory.ts'
import type { RunSpecification } from './schema.ts'

/**
 * Returns the specification with the SHA-256 of its custom averaging rule and without that file's folder, and where the
 * file is. The file is not run.
 * @param named the file, as this machine's user named it
 * @param folder what the specification's own path is relative to. Leave it out unless this user wrote the
 * specification.
 * @throws MurmurError `MODEL_MISSING`, `MODEL_MISMATCH`, `USAGE`
 */
export function withRuleFile(
  specification: RunSpecification,
  named: string | undefined,
  folder?: string,
): { specification: RunSpecification; rule?: string } {
  const { averaging } = specification
  if (averaging.algorithm !== 'module') {
    if (!named) return { specification }
    const message = `This run averages by ${averaging.algorithm}, not by ${named}: whoever starts it chooses a rule with the setting averaging.module`
    throw new MurmurError({ code: 'USAGE', message })
  }
  const rule = named ? resolve(expandHome(named)) : folder && resolve(folder, expandHome(averaging.module))
  if (!rule) return { specification }
  const sha256 = verifyModule({ path: rule, sha256: averaging.sha256, kind: 'rule' })
  const shared = { ...averaging, module: basename(averaging.module), sha256 }
  return { specification: { ...specification, averaging: shared }, rule }
}
