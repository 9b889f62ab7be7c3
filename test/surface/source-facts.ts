import { join } from 'node:path'
import ts from 'typescript'
import type { Surface } from './surface.ts'
import { visit } from './syntax.ts'
import { TypeFacts } from './type-facts.ts'

const ROUTE_METHODS = ['get', 'post', 'put', 'delete', 'all']

/** The files of `cli/sessions` that print for a command of another name. */
const SESSIONS = {
  dashboard: /^(serve-dashboard|show-dashboard|show-status)$/,
  demo: /^(demo-|run-demo)/,
  lend: /^lend-layers$/,
  rounds: /^stay$/,
  serve: /^(answering|join-meshes|open-service|serve-)/,
  web: /^open-page$/,
}

/** Only the types that are asked for get checked, which is much cheaper than `tsc`. */
export function openSource(root: string): ts.Program {
  const { config } = ts.readConfigFile(join(root, 'tsconfig.json'), ts.sys.readFile)
  const { options } = ts.convertCompilerOptionsFromJson(config.compilerOptions, root)
  const host = { ...ts.createCompilerHost(options), jsDocParsingMode: ts.JSDocParsingMode.ParseNone }
  return ts.createProgram([join(root, 'src/index.ts'), join(root, 'src/cli/main.ts')], options, host)
}

/**
 * Adds exports, `--json` results, routes with their responses, stream events, and the names of metrics and protocols.
 * @param earlier for a comparison: types that it did not export are spelled out in place, as they were there
 */
export function addSourceFacts(surface: Surface, program: ts.Program, earlier?: Surface): void {
  const checker = program.getTypeChecker()
  const index = program.getSourceFile(program.getRootFileNames()[0]!)!
  const exports = checker.getExportsOfModule(checker.getSymbolAtLocation(index)!).map(symbol => ({
    name: symbol.name,
    symbol: symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol,
  }))
  const declared = exports
    .filter(({ symbol }) => symbol.flags & ts.SymbolFlags.Type)
    .map(({ name, symbol }) => [checker.getDeclaredTypeOfSymbol(symbol), name] as const)
  const named = declared.filter(
    ([type, name]) => type.flags & ts.TypeFlags.StructuredType && (earlier?.has(`type ${name}`) ?? true),
  )
  const types = new TypeFacts(checker, surface, new Map(named))
  for (const [type, name] of declared) types.add(`type ${name}`, type)
  for (const { name, symbol } of exports) {
    if (symbol.flags & ts.SymbolFlags.Value) types.add(`export ${name}`, checker.getTypeOfSymbol(symbol))
  }

  const source = index.fileName.replace(/index\.ts$/, '')
  for (const file of program.getSourceFiles().filter(({ fileName }) => fileName.startsWith(source))) {
    const owner = ownerOf(file.fileName.slice(source.length))
    visit(file, node => {
      addName(surface, node)
      addResult(checker, types, node, owner)
      addRoute(surface, checker, types, node, owner)
      if (ts.isInterfaceDeclaration(node) && node.name.text === 'StreamEvents') {
        types.add('route dashboard GET /api/stream ', checker.getTypeAtLocation(node))
      }
    })
  }
}

/** The command, or the server, by the path of a file below `src/`. */
function ownerOf(path: string): string {
  const [name] = path.replace(/^(cli\/\w+|tasks)\//, '').split(/[/.]/)
  return Object.entries(SESSIONS).find(([, pattern]) => path.startsWith('cli/') && pattern.test(name!))?.[0] ?? name!
}

function addName(surface: Surface, node: ts.Node): void {
  if (!ts.isStringLiteral(node)) return
  if (/^murmur_\w+$/.test(node.text)) surface.add(`metric ${node.text}`, 'served')
  if (/^\/murmuration\/.+\/\d/.test(node.text)) surface.add(`protocol ${node.text}`, 'spoken')
}

function addResult(checker: ts.TypeChecker, types: TypeFacts, node: ts.Node, owner: string): void {
  if (!isCallOf(node, ['result', 'event']) || !['Output', 'Reporter'].includes(receiverOf(checker, node) ?? '')) return
  const result = checker.getTypeAtLocation(node.arguments[0]!)
  for (const type of result.isUnion() ? result.types : [result]) {
    // Lines with a tag are shared by several commands.
    types.add(`json ${types.tagOf(type) || owner}`, type)
  }
}

function addRoute(surface: Surface, checker: ts.TypeChecker, types: TypeFacts, node: ts.Node, owner: string): void {
  if (!isCallOf(node, ROUTE_METHODS)) return
  const [path, handler] = node.arguments
  if (!path || !handler || !ts.isStringLiteral(path) || !receiverOf(checker, node)?.startsWith('Hono')) return
  const route = `route ${owner} ${node.expression.name.text.toUpperCase()} ${path.text}`
  surface.add(route, 'served')
  visit(node, inner => {
    const body = isCallOf(inner, ['json']) && inner.arguments[0]
    if (body) types.add(`${route} `, checker.getTypeAtLocation(body))
  })
}

type MethodCall = ts.CallExpression & { expression: ts.PropertyAccessExpression }

function isCallOf(node: ts.Node, methods: readonly string[]): node is MethodCall {
  return (
    ts.isCallExpression(node) &&
    ts.isPropertyAccessExpression(node.expression) &&
    methods.includes(node.expression.name.text)
  )
}

/** The class that declares the method, also where the receiver is a `Pick` of it. */
function receiverOf(checker: ts.TypeChecker, call: MethodCall): string | undefined {
  const parent = checker.getSymbolAtLocation(call.expression)?.declarations?.[0]?.parent
  return parent && (ts.isClassLike(parent) || ts.isInterfaceDeclaration(parent)) ? parent.name?.text : undefined
}
