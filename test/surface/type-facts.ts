import ts from 'typescript'
import { REQUIRES, type Surface } from './surface.ts'

const DISCRIMINATORS = ['type', 'kind', 'algorithm']

/** Flattens types into paths. Internal type names never appear, so renaming or moving them changes nothing. */
export class TypeFacts {
  readonly #checker: ts.TypeChecker
  readonly #surface: Surface
  readonly #names: ReadonlyMap<ts.Type, string>
  readonly #described = new Set<string>()

  /** @param names exported types, which are described once and referred to elsewhere */
  constructor(checker: ts.TypeChecker, surface: Surface, names: ReadonlyMap<ts.Type, string>) {
    this.#checker = checker
    this.#surface = surface
    this.#names = names
  }

  /** @param isInput whether users' programs supply the value */
  add(path: string, type: ts.Type, isInput = false, parents: readonly ts.Type[] = []): void {
    const name = this.#names.get(type)
    if (name !== undefined) {
      this.#surface.add(path, name)
      if (this.#described.has(`${name} ${isInput}`)) return
      this.#described.add(`${name} ${isInput}`)
      this.#expand(`type ${name}`, type, isInput, [])
    } else if (parents.includes(type)) this.#surface.add(path, 'recursive')
    else this.#expand(path, type, isInput, [...parents, type])
  }

  /** As `add`, with each alternative of a tagged union under its tag. */
  addTagged(path: string, type: ts.Type, isInput = false, parents: readonly ts.Type[] = []): void {
    for (const member of type.isUnion() ? type.types : [type]) {
      this.add(path + this.tagOf(member), member, isInput, parents)
    }
  }

  tagOf(type: ts.Type): string {
    for (const key of DISCRIMINATORS) {
      const property = type.getProperty(key)
      const value = property && this.#checker.getTypeOfSymbol(property).getNonNullableType()
      if (value?.isStringLiteral()) return `{${key}=${value.value}}`
    }
    return ''
  }

  #expand(path: string, type: ts.Type, isInput: boolean, parents: readonly ts.Type[]): void {
    const checker = this.#checker
    if (type.isUnion()) this.addTagged(path, type, isInput, parents)
    else if (type.isIntersection() && type.types.some(member => this.#names.has(member))) {
      for (const member of type.types) this.add(path, member, isInput, parents)
    } else if (type.flags & ts.TypeFlags.TypeParameter) this.#surface.add(path, 'generic')
    else if (!(type.flags & ts.TypeFlags.StructuredType)) this.#surface.add(path, checker.typeToString(type))
    else if (checker.isArrayType(type) || checker.isTupleType(type)) {
      this.#surface.add(path, 'array')
      this.add(`${path}[]`, type.getNumberIndexType() ?? checker.getNeverType(), isInput, parents)
    } else if (type.symbol?.flags & (ts.SymbolFlags.Class | ts.SymbolFlags.Interface) && isForeign(type.symbol)) {
      this.#surface.add(path, type.symbol.name)
      const [content] = /^(Promise|(Async)?(Iterable|Iterator|Generator))$/.test(type.symbol.name)
        ? checker.getTypeArguments(type as ts.TypeReference)
        : []
      if (content) this.add(`${path}<>`, content, isInput, parents)
    } else {
      this.#addSignatures(path, type, isInput, parents)
      this.#addProperties(path, type, isInput, parents)
    }
  }

  #addSignatures(path: string, type: ts.Type, isInput: boolean, parents: readonly ts.Type[]): void {
    const signatures = [...type.getCallSignatures(), ...type.getConstructSignatures()]
    this.#surface.add(path, signatures.length > 0 ? 'function' : 'object')
    for (const signature of signatures) {
      for (const [index, parameter] of signature.parameters.entries()) {
        const node = parameter.valueDeclaration
        const isOptional =
          node && ts.isParameter(node) && (node.questionToken ?? node.initializer ?? node.dotDotDotToken)
        if (!isInput && !isOptional) this.#surface.add(path, `${REQUIRES}argument ${index + 1}`)
        this.add(`${path}(${index + 1})`, this.#checker.getTypeOfSymbol(parameter), !isInput, parents)
      }
      this.add(`${path}()`, signature.getReturnType(), isInput, parents)
    }
  }

  #addProperties(path: string, type: ts.Type, isSupplied: boolean, parents: readonly ts.Type[]): void {
    // Programs pass instances of our classes on; they do not build them field by field.
    const isInput = isSupplied && !type.isClass()
    for (const property of type.getProperties()) {
      if (/^(#|__#|prototype$)/.test(property.name) || isForeign(property)) continue
      const name = property.name.replace(/^__(@\w+)@\d+$/, '$1')
      if (isInput && !(property.flags & ts.SymbolFlags.Optional)) this.#surface.add(path, REQUIRES + name)
      this.add(`${path}.${name}`, this.#checker.getTypeOfSymbol(property), isInput, parents)
    }
    const entry = type.getStringIndexType()
    if (entry) this.add(`${path}.*`, entry, isInput, parents)
  }
}

function isForeign(symbol: ts.Symbol): boolean {
  return symbol.declarations?.some(node => node.getSourceFile().fileName.includes('/node_modules/')) ?? false
}
