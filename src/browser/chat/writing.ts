import type { AnsweringModel, Piece } from './answering-model.ts'
import type { Figures, Turn } from './conversation.ts'
import { originText } from './origin.ts'
import type { Request } from './request.ts'
import { TypingSpeed } from './typing-speed.ts'

/**
 * Lets the model write at the end of a turn's answer. If the signal fires, the answer ends where it is.
 * @param onPiece is called with the updated turn after each piece
 * @throws Refused; what `fetch` throws if the server is gone
 */
export async function write(
  model: AnsweringModel,
  { kind, question, answer }: Turn,
  { path, fields, read }: Request,
  onPiece: (turn: Turn) => void,
  signal: AbortSignal,
): Promise<Turn> {
  const pace = new TypingSpeed(() => performance.now())
  let written = ''
  let end: Piece | undefined
  let tokens: number | undefined
  let isStopped = false
  try {
    for await (const piece of model.ask(path, fields, signal)) {
      if (piece.ending) end = piece
      tokens ??= piece.tokens
      if (piece.text === '') continue
      pace.add(piece.text)
      written += piece.text
      onPiece({ kind, question, answer: answer + written })
    }
  } catch (error) {
    if (!signal.aborted) throw error
    isStopped = true
  }
  const ending: Figures['ending'] = isStopped ? 'stopped' : end?.ending === 'length' ? 'length' : 'complete'
  const figures = { ...pace.figures(ending, tokens), read }
  const origin = end?.origin && originText(end.origin)
  const { correction } = end ?? {}
  if (correction === undefined) return { kind, question, answer: answer + written, origin, figures }
  return { kind, question, answer: answer + correction, draft: written, origin, figures }
}
