// transformers refuses 30 where it expects 30.0, and JavaScript cannot tell them apart. Such numbers travel with the tag that
// transformers itself gives to Infinity.

type Config = Readonly<Record<string, unknown>>

/** A reviver for `JSON.parse` that tags whole numbers which were written as floats. */
export const tagWholeFloat = (_: string, value: unknown, context?: { source: string }): unknown =>
  Number.isInteger(value) && /[.e]/i.test(context!.source) ? { __float__: context!.source } : value

/** Returns the text of a config.json, with tagged numbers as they were written. */
export const configText = (config: Config): string =>
  `${JSON.stringify(config, null, 2).replaceAll(/\{\n *"__float__": "(-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][-+]?\d+)?)"\n *\}/g, '$1')}\n`

export const withPlainNumbers = (config: Config): Config => JSON.parse(configText(config))
