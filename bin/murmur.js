#!/usr/bin/env node
// This file must load under any Node since 14: plain syntax, and nothing imported before the version was looked at.
const needed = 24
const TOO_OLD = 3 // docs/reference/exit-codes.md

if (Number(process.versions.node.split('.')[0]) < needed) {
  const advice =
    'use "npx murmur <command>" in a clone, where npm ci installs one on most platforms. ' +
    `Otherwise get it from https://nodejs.org, or run "npm pkg set allowScripts.node=true --json" and "npm install node@${needed}" in your project, and then "npx murmur <command>"`
  process.stderr.write(`murmur: found Node ${process.versions.node}, needs Node ${needed} or newer: ${advice}\n`)
  process.exitCode = TOO_OLD
} else {
  main().catch(error => {
    process.stderr.write(`murmur: ${error?.stack || error}\n`)
    process.exitCode = 1
  })
}

async function main() {
  const { existsSync } = await import('node:fs')
  await keepCompiled().catch(() => {}) // a user without a home, as in a container: starts take longer
  // A clone runs its sources; the published package, which has none, what was built from them.
  const source = new URL('../src/cli/main.ts', import.meta.url)
  const cli = await import(existsSync(source) ? source.href : new URL('../dist/cli/main.js', import.meta.url).href)
  await cli.main()
}

/** What one start compiles the next ones read back. The folder is core/files/cache-directory.ts's, which would itself have to be compiled. */
async function keepCompiled() {
  const { enableCompileCache } = await import('node:module')
  const { homedir } = await import('node:os')
  const { isAbsolute, join } = await import('node:path')
  const chosen = [process.env.XDG_CACHE_HOME, process.env.LOCALAPPDATA].find(path => path && isAbsolute(path))
  const folder = join(chosen ?? join(homedir(), '.cache'), 'murmuration', 'compiled')
  if (!isAbsolute(folder)) return // HOME is empty
  enableCompileCache(folder)
  process.env.NODE_COMPILE_CACHE ??= folder // for threads and child processes, which do not share it
}
