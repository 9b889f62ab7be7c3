import type { CompiledGrammar, GrammarCompiler, GrammarMatcher } from '@mlc-ai/web-xgrammar'
import { runThread } from '../../core/threads/thread.ts'
import { type CallPort, ThreadCalls } from '../../core/threads/thread-calls.ts'
import { TokenMask } from '../generate/token-mask.ts'
import { answerGrammar } from './answer-grammar.ts'
import type { Constraint, GrammarCalls, GrammarRequest, Vocabulary } from './constraint.ts'
import { loadXGrammar } from './xgrammar.ts'

const CACHED_GRAMMARS = 16

/** The compiled grammars, the least recently used first. */
const cache = new Map<string, CompiledGrammar>()

/** Entry point of a grammar thread, which follows one answer at a time. */
runThread(async (port: CallPort, { pieces, ends }: Vocabulary) => {
  const xgrammar = await loadXGrammar()
  // XGrammar needs an end token, and some models have none. This one is beyond the vocabulary, so it is never sampled.
  const all = [...pieces, 'end']
  const stops = [...ends, pieces.length]
  const tokenizer = await xgrammar.TokenizerInfo.createTokenizerInfo(all, 'byte_level', false, all.length, stops)
  const compiler = await xgrammar.GrammarCompiler.createGrammarCompiler(tokenizer, false)
  let matcher: GrammarMatcher | undefined
  let mask: TokenMask

  async function advance(request: GrammarRequest): Promise<void> {
    if ('constraint' in request) {
      const grammar = await compile(compiler, request.constraint)
      matcher?.dispose()
      matcher = await xgrammar.GrammarMatcher.createGrammarMatcher(grammar)
      mask = new TokenMask(request.mask)
    } else if (!matcher?.acceptToken(request.token)) throw new Error(`The grammar rejects token ${request.token}`)
    const allowed = await matcher.getNextTokenBitmask()
    if (allowed.every(word => word === 0)) throw new Error('The model has no token that the schema allows next')
    mask.publish(allowed)
  }

  new ThreadCalls(port, { code: 'BACKEND_UNAVAILABLE' }).serve<GrammarCalls>({ advance })
})

async function compile(compiler: GrammarCompiler, constraint: Constraint): Promise<CompiledGrammar> {
  const key = JSON.stringify(constraint)
  let compiled = cache.get(key)
  if (!compiled) {
    const grammar = await (await loadXGrammar()).Grammar.fromEBNF(answerGrammar(constraint))
    compiled = await compiler.compileGrammar(grammar)
    grammar.dispose()
  }
  cache.delete(key)
  cache.set(key, compiled)
  for (const [oldKey, old] of [...cache].slice(0, -CACHED_GRAMMARS)) {
    old.dispose()
    cache.delete(oldKey)
  }
  return compiled
}
