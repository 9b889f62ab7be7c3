import { readFileSync } from 'node:fs'
import test from 'ava'

interface Locked {
  os?: string[]
  cpu?: string[]
  dev?: boolean
  optional?: boolean
  optionalDependencies?: Record<string, string>
}

const lock = readFileSync(new URL('../../../package-lock.json', import.meta.url), 'utf8')
const packages: Record<string, Locked> = JSON.parse(lock).packages

for (const platform of ['linux x64', 'linux arm64', 'darwin arm64', 'win32 x64', 'win32 arm64']) {
  test(`every native package is locked for ${platform}`, t => {
    const [os, cpu] = platform.split(' ') as [string, string]
    const fits = (locked: Locked) => (locked.os?.includes(os) ?? true) && (locked.cpu?.includes(cpu) ?? true)
    const lacking = Object.entries(packages).filter(([path, locked]) => {
      const builds = Object.keys(locked.optionalDependencies ?? {})
        .flatMap(name => packages[`${path}/node_modules/${name}`] ?? packages[`node_modules/${name}`] ?? [])
        .filter(build => build.cpu)
      return (!locked.optional && !fits(locked)) || (builds.length > 0 && !builds.some(fits))
    })
    t.deepEqual(lacking, [])
  })
}

test('only a clone installs Node, and can do without it', t => {
  t.like(packages['node_modules/node'], { dev: true, optional: true })
})
