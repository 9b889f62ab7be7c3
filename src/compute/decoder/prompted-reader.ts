import type { TokenReader } from '../generate/token-generator.ts'

/**
 * Returns a reader whose sequence begins with placeholders for a soft prompt. The KV cache treats them like any shared
 * prefix, while sampling, penalties and grammars never see them.
 */
export function promptedReader<T>(reader: TokenReader<T>, virtualTokens: number): TokenReader<T> {
  if (virtualTokens === 0) return reader
  const tokens = [...new Int32Array(virtualTokens), ...reader.tokens]
  return {
    tokens,
    get wanted() {
      return virtualTokens + reader.wanted
    },
    get isComplete() {
      return reader.isComplete
    },
    isReady: () => reader.isReady?.() ?? true,
    read(logits) {
      const item = reader.read(logits)
      tokens.push(...reader.tokens.slice(tokens.length - virtualTokens))
      return item
    },
  }
}
