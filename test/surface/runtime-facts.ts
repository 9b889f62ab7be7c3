import type { Command } from 'commander'
import { createProgram } from '../../src/cli/program.ts'
import { exitCodeTable } from '../../src/cli/terminal/exit-codes.ts'
import { Output } from '../../src/cli/terminal/output.ts'
import { type Key, keyTree } from '../../src/core/settings/key-tree.ts'
import { systemClock } from '../../src/core/time/clock.ts'
import { specificationSchema } from '../../src/run/specification/schema.ts'
import { ServiceMetrics } from '../../src/serve/metrics/service-metrics.ts'
import { REQUIRES, type Surface } from './surface.ts'

/** Adds what the running code lists itself: commands and flags, keys of run.yaml, exit codes and the server's metrics. */
export async function addRuntimeFacts(surface: Surface): Promise<void> {
  addCommand(surface, 'command', createProgram({ run: () => async () => {}, output: new Output(process) }))
  addKey(surface, 'run.yaml ', keyTree(specificationSchema))
  for (const { exit, name } of exitCodeTable()) surface.add(`exit ${exit}`, name || 'unnamed')
  const metrics = await new ServiceMetrics(systemClock, { busy: 0, waiting: 0 }).text()
  for (const [, name, kind] of metrics.matchAll(/^# TYPE (\w+) (\w+)$/gm)) surface.add(`metric ${name}`, kind!)
}

function addCommand(surface: Surface, parent: string, command: Command): void {
  const path = `${parent} ${command.name()}`
  surface.add(path, 'command', ...command.aliases())
  for (const [index, { required, variadic }] of command.registeredArguments.entries()) {
    surface.add(`${path} <${index + 1}>`, 'value', ...(variadic ? ['values'] : []))
    if (required) surface.add(path, `${REQUIRES}argument ${index + 1}`)
  }
  for (const { long, short, required, optional, variadic, mandatory, argChoices = [] } of command.options) {
    const forms = [short, !required && 'switch', (required || optional) && 'value', variadic && 'values']
    surface.add(`${path} ${long}`, ...forms.filter(form => typeof form === 'string'))
    surface.add(`${path} ${long}`, ...argChoices.map(choice => `"${choice}"`))
    if (mandatory) surface.add(path, REQUIRES + long)
  }
  for (const child of command.commands) addCommand(surface, path, child)
}

/** The types of the values are recorded with `RunSpecification`. Defaults are here, because they are part of a run's id. */
function addKey(surface: Surface, path: string, key: Key): void {
  surface.add(path, 'key')
  if (key.variants.length === 0 && key.default !== undefined)
    surface.add(path, `default ${JSON.stringify(key.default)}`)
  if (key.entry) addKey(surface, `${path}.*`, key.entry)
  for (const { discriminator, keys } of key.variants) {
    const tag = discriminator ? `{${discriminator.key}=${discriminator.value}}` : ''
    for (const child of keys) addKey(surface, `${path}${tag}.${child.name}`, child)
  }
}
