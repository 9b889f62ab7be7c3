/** Checks the Node that a clone's npm scripts run with: that of bin/optional-node if it could be installed, else the system's. */
import { existsSync, readFileSync } from 'node:fs'

const TOO_OLD = 3 // docs/reference/exit-codes.md
const { engines } = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8'))
const needed = engines.node.replace('>=', '')
const found = process.versions.node

if (found.localeCompare(needed, 'en', { numeric: true }) < 0) {
  const advice = existsSync(new URL('../node_modules', import.meta.url))
    ? `npm could not install one for ${process.platform} ${process.arch}, so get it from https://nodejs.org.`
    : 'Run "npm ci" first, which installs one.'
  console.error(`murmur: Node ${needed} or newer is needed, but this is Node ${found}. ${advice}`)
  process.exitCode = TOO_OLD
}
