import { type AST, RegExpParser, visitRegExpAST } from '@eslint-community/regexpp'
import { messageOf } from '../../core/errors.ts'
import { characterClass, inJson } from './character-class.ts'
import { type Count, choice, repeat, Unsupported } from './rules.ts'

/** A piece of grammar, and the lengths of the strings that it matches. */
interface Piece extends Count {
  ebnf: string
  /** A faster grammar for any number of repetitions of this piece. */
  star?: string | undefined
}

const MOST_REPEATS = 8192

/**
 * The insides of JSON strings that match a regular expression and have a length in range.
 * @throws Unsupported for lookarounds, backreferences, and lengths that no single quantifier controls
 */
export function patternGrammar(source: string, length: Count): string {
  const pattern = parse(parse(source).alternatives.map(wholeMatch).join('|'))
  const fits = ({ min, max }: Count): boolean => min >= length.min && max <= length.max
  const given = pieceOf(pattern)
  if (fits(given)) return given.ebnf
  limitQuantifier(pattern, length)
  const piece = pieceOf(pattern)
  if (fits(piece)) return piece.ebnf
  throw new Unsupported('`minLength` and `maxLength` cannot be combined with this `pattern` or `format`')
}

function parse(source: string): AST.Pattern {
  try {
    // Unicode mode rejects needless escapes such as \_, which Python and plain JavaScript allow.
    return new RegExpParser().parsePattern(source, 0, source.length, { unicode: needsUnicode(source) })
  } catch (error) {
    throw new Unsupported(`\`pattern\` is invalid: ${messageOf(error).split(': ').at(-1)}`)
  }
}

const needsUnicode = (source: string): boolean => /\\[pPu]\{|[\u{10000}-\u{10ffff}]/u.test(source)

/** Writes the grammar of a whole string for a pattern, which may match anywhere in it unless it is anchored. */
function wholeMatch({ elements }: AST.Alternative): string {
  const parts = elements.map(({ raw }) => raw)
  if (parts[0] === '^') parts.shift()
  else if (parts[0] !== '.*') parts.unshift('.*')
  if (parts.at(-1) === '$') parts.pop()
  else if (parts.at(-1) !== '.*') parts.push('.*')
  return parts.join('')
}

/** Gives the only unbounded quantifier the length that the rest of the pattern leaves. */
function limitQuantifier(pattern: AST.Pattern, length: Count): void {
  const all: AST.Quantifier[] = []
  visitRegExpAST(pattern, { onQuantifierEnter: node => all.push(node) })
  const [only, another] = all.filter(({ max }) => max === Infinity)
  if (!only || another) return
  only.max = only.min
  const rest = pieceOf(pattern)
  only.min += Math.max(0, length.min - rest.min)
  only.max = Math.max(only.min, only.max + length.max - rest.max)
}

function pieceOf(node: AST.Pattern | AST.Alternative | AST.Element): Piece {
  if (node.type === 'Assertion' || node.type === 'Backreference' || (node.type === 'Group' && node.modifiers))
    throw new Unsupported(`${node.raw.slice(0, 40)} in \`pattern\` is not supported`)
  if ('alternatives' in node) {
    const options = node.alternatives.map(pieceOf)
    return {
      ebnf: choice(options.map(({ ebnf }) => ebnf)),
      min: Math.min(...options.map(({ min }) => min)),
      max: Math.max(...options.map(({ max }) => max)),
    }
  }
  if (node.type === 'Alternative') {
    const join = (a: Piece, b: Piece): Piece => ({
      ebnf: `${a.ebnf} ${b.ebnf}`,
      min: a.min + b.min,
      max: a.max + b.max,
    })
    return node.elements.map(pieceOf).reduce(join, { ebnf: '""', min: 0, max: 0 })
  }
  if (node.type === 'Quantifier') return repeated(pieceOf(node.element), node)
  return node.type === 'Character' ? { ebnf: inJson(node.value), min: 1, max: 1 } : classPiece(node.raw)
}

function repeated({ ebnf, star, min, max }: Piece, count: Count): Piece {
  if (count.min > MOST_REPEATS)
    throw new Unsupported(`more than ${MOST_REPEATS} repetitions in \`pattern\` are not supported`)
  const most = count.max === Infinity ? Infinity : Math.min(count.max, MOST_REPEATS)
  return { ebnf: repeat(ebnf, { min: count.min, max: most }, star), min: min * count.min, max: max * most || 0 }
}

function classPiece(source: string): Piece {
  const { ascii, others } = characterClass(new RegExp(source, needsUnicode(source) ? 'u' : ''))
  if (others.length === 0) {
    if (ascii) return { ebnf: ascii, min: 1, max: 1 }
    throw new Unsupported(`${source.slice(0, 40)} in \`pattern\` matches no supported character`)
  }
  // Two options make it a rule of its own. Beside a long repetition, XGrammar would take its bytes for code points.
  const ebnf = choice([ascii ?? others[0]!, ...others])
  return { ebnf, star: ascii && `${ascii}* (${choice(others)} ${ascii}*)*`, min: 1, max: 1 }
}
