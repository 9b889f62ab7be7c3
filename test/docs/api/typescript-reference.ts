import { join, posix } from 'node:path'
import ts from 'typescript'
import { root } from '../pages.ts'

const INTRODUCTION = `# TypeScript API

<!-- Written by \`npm run docs:api\`: change the source's comments, not this page. -->

These are the exports of \`murmur-mesh\`. For examples, see [generating text](../models.md#library-api),
[your own training loop](../external-trainers.md#javascript), [custom models](../../guides/custom-models.md) and
[custom averaging](../averaging.md#custom-codecs-topologies-and-algorithms). Each heading links to the source.`

/** An export belongs to the first section that matches its file below src/. */
const SECTIONS: Readonly<Record<string, RegExp>> = {
  'Generating text': /^(serve|pretrained|compute\/data)\//,
  'Running a peer': /^(peer\/(?!external)|run\/(access|specification))/,
  'Your own training loop': /^peer\/external\//,
  'Custom models': /^compute\/models\//,
  'Custom averaging': /^exchange\//,
  Networking: /^network\//,
  'Trainers, checkpoints and records': /^(run|compute)/,
  'Errors, time and other basics': /./,
}

/** An inferred type beyond this many characters says less than the link to its source. */
const LONGEST_TYPE = 200

/** The text of docs/reference/api/typescript.md. */
export function typescriptReference(): string {
  const { config } = ts.readConfigFile(join(root, 'tsconfig.json'), ts.sys.readFile)
  const index = join(root, 'src/index.ts')
  const program = ts.createProgram([index], ts.convertCompilerOptionsFromJson(config.compilerOptions, root).options)
  const checker = program.getTypeChecker()
  const file = program.getSourceFile(index)!
  const exported = checker
    .getExportsOfModule(checker.getSymbolAtLocation(file)!)
    .map(each => checker.getAliasedSymbol(each))
  const pathOf = (symbol: ts.Symbol) =>
    posix.relative(posix.dirname(file.fileName), declarationOf(symbol).getSourceFile().fileName)
  const symbols = [...new Set([...exported, ...exported.flatMap(symbol => argumentTypes(checker, symbol))])]
  const sections = Map.groupBy(
    symbols.toSorted((a, b) => Number(isValue(b)) - Number(isValue(a)) || (a.name < b.name ? -1 : 1)),
    symbol => Object.keys(SECTIONS).find(title => SECTIONS[title]!.test(pathOf(symbol))),
  )
  const entries = Object.keys(SECTIONS).flatMap(title => [
    `## ${title}`,
    ...sections
      .get(title)!
      .flatMap(symbol => [
        `### [${symbol.name}](../../../src/${pathOf(symbol)})`,
        !exported.includes(symbol) && 'An argument type, which is not exported by name.',
        commentOf(checker, symbol),
        definitionOf(checker, symbol),
        membersOf(checker, symbol),
      ]),
  ])
  return `${[INTRODUCTION, ...entries].filter(Boolean).join('\n\n')}\n`
}

const declarationOf = (symbol: ts.Symbol): ts.Declaration => symbol.declarations![0]!
const isValue = (symbol: ts.Symbol): boolean => (symbol.flags & ts.SymbolFlags.Value) !== 0
const isOurs = (symbol: ts.Symbol): boolean =>
  symbol.declarations?.some(node => !node.getSourceFile().fileName.includes('/node_modules/')) ?? false
const oneLine = (text: string): string => text.replace(/\s+/g, ' ').trim()

function signaturesOf(checker: ts.TypeChecker, symbol: ts.Symbol): ts.Signature[] {
  if (!isValue(symbol)) return []
  const type = checker.getTypeOfSymbol(symbol)
  return [...type.getCallSignatures(), ...type.getConstructSignatures()]
}

/** A caller has to fill these in, whether or not they are exported. */
function argumentTypes(checker: ts.TypeChecker, symbol: ts.Symbol): ts.Symbol[] {
  return signaturesOf(checker, symbol)
    .flatMap(signature => signature.parameters)
    .flatMap(parameter => checker.getTypeOfSymbol(parameter).getNonNullableType().getSymbol() ?? [])
    .filter(type => type.flags & ts.SymbolFlags.Interface && isOurs(type))
}

function commentOf(checker: ts.TypeChecker, symbol: ts.Symbol): string {
  const tags = symbol.getJsDocTags(checker).map(({ name, text = [] }) => {
    const [first, ...rest] = text
    return name === 'param'
      ? `\`${first?.text}\`:${ts.displayPartsToString(rest)}`
      : `*${name}* ${ts.displayPartsToString(text)}`
  })
  return [ts.displayPartsToString(symbol.getDocumentationComment(checker)), ...tags]
    .filter(Boolean)
    .map(oneLine)
    .join('<br>')
}

/** Prefers the type as it is written, because the checker expands aliases of schemas. */
function typeText(checker: ts.TypeChecker, type: ts.Type, written?: ts.Node): string {
  const text =
    written && !written.getText().includes('\n')
      ? written.getText()
      : checker.typeToString(type).replaceAll('<ArrayBufferLike>', '')
  if (text.includes('Zod')) return 'object /* settings as in run.yaml */'
  return text.length > LONGEST_TYPE ? `${text.slice(0, LONGEST_TYPE).replace(/\S*$/, '')}...` : text
}

function definitionOf(checker: ts.TypeChecker, symbol: ts.Symbol): string {
  const node = declarationOf(symbol)
  if (ts.isInterfaceDeclaration(node)) return ''
  const calls = signaturesOf(checker, symbol).map(signature => {
    const parameters = signature.parameters.map(parameter => {
      const declared = declarationOf(parameter) as ts.ParameterDeclaration
      const name = ts.isIdentifier(declared.name) ? declared.name.text : 'options'
      const type = typeText(
        checker,
        checker.getTypeOfSymbol(parameter),
        ts.isVariableDeclaration(node) ? undefined : declared.type,
      )
      return `${declared.dotDotDotToken ? '...' : ''}${name}${checker.isOptionalParameter(declared) ? '?' : ''}: ${type}`
    })
    const call = `${symbol.name}(${parameters.join(', ')})`
    return ts.isClassDeclaration(node)
      ? `new ${call}`
      : `function ${call}: ${typeText(checker, signature.getReturnType(), ts.isFunctionDeclaration(node) ? node.type : undefined)}`
  })
  const code = ts.isTypeAliasDeclaration(node)
    ? node.getText().replace(/^export /, '')
    : calls.join('\n') || `const ${symbol.name}: ${typeText(checker, checker.getTypeOfSymbol(symbol))}`
  return `\`\`\`ts\n${code}\n\`\`\``
}

/** Inherited members are listed too, since their interfaces are mostly not exported. */
function membersOf(checker: ts.TypeChecker, symbol: ts.Symbol): string {
  if (!(symbol.flags & (ts.SymbolFlags.Interface | ts.SymbolFlags.Class))) return ''
  const rows = checker
    .getDeclaredTypeOfSymbol(symbol)
    .getProperties()
    .filter(member => isOurs(member) && !member.name.startsWith('#'))
    .map(member => {
      const isOptional = member.flags & ts.SymbolFlags.Optional
      const node = declarationOf(member)
      const written = ts.isPropertySignature(node) ? node.type : undefined
      const type = typeText(checker, checker.getTypeOfSymbol(member), written).replace(
        isOptional ? / \| undefined$/ : '',
        '',
      )
      const cells = [
        `\`${checker.symbolToString(member)}${isOptional ? '?' : ''}\``,
        `\`${type}\``,
        commentOf(checker, member),
      ]
      return `| ${cells.map(cell => cell.replaceAll('|', '\\|')).join(' | ')} |`
    })
  return rows.length === 0 ? '' : ['| Member | Type | Description |', '|---|---|---|', ...rows].join('\n')
}
