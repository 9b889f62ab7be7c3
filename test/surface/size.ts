import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript'
import type { Surface } from './surface.ts'
import { isCallTo, visit } from './syntax.ts'

/** How much there is to read and to learn: a count for each name. */
export type Size = Readonly<Record<string, number>>

const MESH = /\/src\/(peer|exchange|core\/mesh)\//

export function measureSize(root: string, program: ts.Program, surface: Surface): Size {
  const files = program.getSourceFiles().filter(file => !program.isSourceFileFromExternalLibrary(file))
  const nodes = (accepts: (node: ts.Node) => boolean, among = files): ts.Node[] => {
    const found: ts.Node[] = []
    for (const file of among) visit(file, node => void (accepts(node) && found.push(node)))
    return found
  }
  const [reasons] = nodes(node => ts.isTypeAliasDeclaration(node) && node.name.text === 'WarningReason')
  const flags = surface.paths().flatMap(path => /^command .* (--\S+)$/.exec(path)?.[1] ?? [])
  const protocols = surface.paths().filter(path => path.startsWith('protocol '))
  return {
    'lines of source': globSync(['src/**/*.ts', 'python/src/**/*.py'], { cwd: root }).reduce(
      (sum, path) => sum + readFileSync(join(root, path), 'utf8').split('\n').length - 1,
      0,
    ),
    flags: new Set(flags).size,
    warnings: (program.getTypeChecker().getTypeAtLocation(reasons!) as ts.UnionType).types.length,
    'protocols and topics': protocols.length + nodes(node => isCallTo(node, 'declareTopic')).length,
    'numeric constants of the mesh': files.filter(file => MESH.test(file.fileName)).flatMap(numericConstants).length,
  }

  /** Returns the constants that a module declares at its top level and that are numbers, however they are computed. */
  function numericConstants(file: ts.SourceFile): ts.Node[] {
    return file.statements
      .flatMap(statement => (ts.isVariableStatement(statement) ? statement.declarationList.declarations : []))
      .filter(({ parent }) => parent.flags & ts.NodeFlags.Const)
      .filter(({ name }) => program.getTypeChecker().getTypeAtLocation(name).flags & ts.TypeFlags.NumberLike)
  }
}

/** Returns a line for each count, with its change. */
export function describeSize(now: Size, earlier: Size): string[] {
  return Object.entries(now).map(([name, count]) => {
    const change = count - (earlier[name] ?? 0)
    return `${name}: ${count} (${change === 0 ? 'unchanged' : `${change > 0 ? '+' : ''}${change}`})`
  })
}

/** Returns a line for each count that has risen. It names the new count, so accepting it accepts no further rise. */
export function rises(now: Size, earlier: Size): string[] {
  return Object.entries(now).flatMap(([name, count]) =>
    count > (earlier[name] ?? 0) ? `${name} rose to ${count}` : [],
  )
}
