import { callHead } from '../data/chat/tool-syntax.ts'
import type { CallConstraint, Constraint } from './constraint.ts'
import { choice, literal, Rules } from './rules.ts'
import { SchemaGrammar } from './schema-grammar.ts'

/** The grammar of a whole answer, in XGrammar's EBNF. @throws MurmurError `USAGE` for a schema that cannot be enforced */
export function answerGrammar({ content, calls }: Constraint): string {
  const rules = new Rules()
  const triggers = calls ? callRules(rules, calls) : []
  if (content === 'text') {
    const tags = triggers.map(({ trigger, rule }) => `(${literal(trigger)}, ${rule}), `).join('')
    return rules.withRoot(`TagDispatch(${tags}stop_eos=true, stop_str=(), loop_after_dispatch=false)`)
  }
  const json = content === 'none' ? [] : [new SchemaGrammar(rules, content).rule()]
  return rules.withRoot(choice([...json, ...triggers.map(({ trigger, rule }) => `${literal(trigger)} ${rule}`)]))
}

/** Each text that commits the model to calling tools, and the rule for the rest of the answer. */
function callRules(rules: Rules, { syntax, tools, parallel }: CallConstraint): { trigger: string; rule: string }[] {
  const { tag, separator, close } = syntax
  const calls = tools.map(tool => ({
    head: callHead(syntax, tool.name),
    rest: `${new SchemaGrammar(rules, tool).rule({ type: ['object'] })} ${literal(close)}`,
  }))
  if (tag === undefined) return calls.map(({ head, rest }) => ({ trigger: head, rule: rules.add(rest) }))
  const call = rules.add(choice(calls.map(({ head, rest }) => `${literal(head.slice(tag.length))} ${rest}`)))
  return [{ trigger: tag, rule: parallel ? rules.add(`${call} (${literal(separator + tag)} ${call})*`) : call }]
}
