/**
 * Builds dist when npm installs murmur from a git URL, for which it runs `prepare` but not `prepack`. Node does not run TypeScript below
 * node_modules. npm also runs `prepare` after `npm ci` in a clone, which runs its sources and needs no build.
 */
import { execSync, spawnSync } from 'node:child_process'
import { existsSync, realpathSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

const root = realpathSync(fileURLToPath(new URL('..', import.meta.url)))
const project = process.env.npm_config_local_prefix ?? root
const isClone = existsSync(project) && realpathSync(project) === root

// Only a warning here: the installed packages will work once Node has been upgraded.
spawnSync(process.execPath, ['bin/check-node.js'], { cwd: root, stdio: 'inherit' })

// To stderr: stdout of `npm pack` is the name of the tarball.
if (!isClone) execSync('npm run build', { cwd: root, stdio: ['ignore', 2, 2] })
