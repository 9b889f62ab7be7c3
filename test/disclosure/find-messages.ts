import { relative } from 'node:path'
import ts from 'typescript'

/** Binary messages, and JSON that is read in a way of its own: the file, and the type or schema that it decodes. */
const DECODED: Record<string, string> = {
  'network/membership/status': 'Status',
  'exchange/sparse/update': 'Update',
  'peer/transfer/result-protocol': 'HeldResult',
  'peer/ending/keeping/kept-layout': 'layoutSchema',
  'peer/external/tensor-list': 'TensorList',
}

/** The calls between a peer and its own PyTorch process, which never leave the machine. */
const LOCAL_CALLS = 'exchange/sparse/device-calls'

/** The fields of all messages that a peer reads, by the file of their schema, such as `peer/transfer/witnesses`. */
export function findMessages(program: ts.Program, source: string): Map<string, Set<string>> {
  const checker = program.getTypeChecker()
  const found = new Map<string, Set<string>>()
  const seen = new Set<ts.Type>()
  const nameOf = (node: ts.Node): string =>
    relative(source, node.getSourceFile().fileName).replaceAll('\\', '/').replace(/\.ts$/, '')
  const isOwn = (node: ts.Node): boolean => !nameOf(node).startsWith('..')

  /** A field is named by where it is declared, so one that several messages share is classified once. */
  function add(type: ts.Type): void {
    if (type.isUnion()) {
      for (const each of type.types) add(each)
      return
    }
    if (!(type.flags & ts.TypeFlags.StructuredType) || seen.has(type)) return
    seen.add(type)
    const item = type.getNumberIndexType() ?? type.getStringIndexType()
    if (item) add(item)
    for (const property of item ? [] : type.getProperties()) {
      const declaration = property.declarations?.find(isOwn)
      const file = declaration ? nameOf(declaration) : 'unknown'
      found.set(file, (found.get(file) ?? new Set()).add(declaration ? pathOf(declaration) : property.name))
      add(checker.getTypeOfSymbol(property))
    }
  }

  function visit(node: ts.Node): void {
    const isNamed = ts.isTypeAliasDeclaration(node) || ts.isInterfaceDeclaration(node) || ts.isVariableDeclaration(node)
    const isDecoded = isNamed && DECODED[nameOf(node)] === node.name.getText()
    // Rounds also carry fields as bare numbers. In `exchange`, only settings are no messages, and those are strict objects.
    const isExchanged =
      ts.isCallExpression(node) &&
      node.expression.getText() === 'z.object' &&
      nameOf(node).startsWith('exchange/') &&
      nameOf(node) !== LOCAL_CALLS
    const schema = isDecoded || isExchanged ? node : ts.isCallExpression(node) ? schemaOf(node) : undefined
    const output = schema && checker.getTypeAtLocation(schema).getProperty('_output')
    if (output) add(checker.getTypeOfSymbol(output))
    else if (isDecoded) add(checker.getTypeAtLocation(node))
    if (ts.isPropertyAssignment(node) && node.name.getText() === 'schemas') {
      for (const declared of checker.getTypeAtLocation(node.initializer).getProperties())
        add(checker.getTypeOfSymbol(checker.getTypeOfSymbol(declared).getProperty('_output')!))
    }
    ts.forEachChild(node, visit)
  }

  for (const file of program.getSourceFiles()) if (/^(network|exchange|run|peer)\//.test(nameOf(file))) visit(file)
  return found
}

/** The ids of protocols and topics that the source spells out, in string literals or templates. */
export function findIds(program: ts.Program, source: string): string[] {
  const files = program.getSourceFiles().filter(({ fileName }) => !relative(source, fileName).startsWith('..'))
  const id = /(?<=['`])(\/murmuration\/[a-z-]+\/|murmuration\/\$\{[^}]+\}\/[a-z-]+)/g
  return files.flatMap(({ text }) => text.match(id) ?? [])
}

function schemaOf({ expression, arguments: [first, second] }: ts.CallExpression): ts.Node | undefined {
  if (ts.isIdentifier(expression)) return { messages: first, receiveMessage: second }[expression.text]
  const readsJson = first && ts.isCallExpression(first) && first.expression.getText() === 'parseJson'
  return readsJson && ts.isPropertyAccessExpression(expression) ? expression.expression : undefined
}

/** With the fields around it, such as `plan.steps`. */
function pathOf(declaration: ts.Declaration): string {
  const outer = ts.findAncestor(declaration.parent, ts.isPropertyAssignment)
  const isMessage = outer && ts.findAncestor(outer.parent, ts.isPropertyAssignment)?.name.getText() === 'schemas'
  return `${outer && !isMessage ? `${pathOf(outer)}.` : ''}${ts.getNameOfDeclaration(declaration)!.getText()}`
}
