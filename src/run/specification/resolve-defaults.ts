import { withSetting } from '../../core/settings/merge.ts'
import type { DefaultRule, Facts } from './default-rule.ts'
import { DEFAULTS } from './default-table.ts'
import type { RunSpecification } from './schema.ts'
import { isUnset, unsetEntries } from './unset-keys.ts'

/**
 * Fills in derived defaults: applies the rules of `DEFAULTS` for the stages whose facts are given. The result depends
 * on nothing but the arguments' values.
 */
export function resolveDefaults(given: RunSpecification, facts: Facts): RunSpecification {
  return DEFAULTS.reduce((run, rule) => {
    const wasUnset = isUnset(run, rule.key)
    const value = (rule.isOpen?.(run) ?? wasUnset) ? ruleValue(rule, run, facts) : undefined
    if (value === undefined) return run
    const next = withSetting(run, rule.key, value)
    if (!run.choices) return next
    // A default is no choice of the user, so later rules may replace it, or the section that holds it.
    const keys = Object.keys(run.choices.unset).filter(key => isUnset(run, key))
    return { ...next, choices: { ...run.choices, unset: unsetEntries(next, keys) } }
  }, given)
}

/**
 * Returns the values that the rules for a file give this run, by their keys, whether or not its user has set others.
 */
export function derivedDefaults(run: RunSpecification): Readonly<Record<string, unknown>> {
  return DEFAULTS.reduce((all, rule) => {
    const value = ruleValue(rule, run, { file: {} })
    return value === undefined ? all : withSetting(all, rule.key, value)
  }, {})
}

function ruleValue(rule: DefaultRule, run: RunSpecification, facts: Facts): unknown {
  const known = facts[rule.stage]
  return known && rule.value(run, known as never)
}
