import { findingsOf } from './checks.ts'
import { type Life, simplerLives } from './life.ts'
import { Play } from './play.ts'

const judge = async (life: Life): Promise<Record<string, string>> => findingsOf(await new Play(life).run())

/** A life that fails the same check, and passes it after any one simplification. */
async function shrink(life: Life, check: string): Promise<Life> {
  for (const simpler of simplerLives(life)) if (check in (await judge(simpler))) return await shrink(simpler, check)
  return life
}

/** @returns what is wrong, with the command that replays a shrunk life; undefined if nothing is */
export async function explain(life: Life, { shrinks = true } = {}): Promise<string | undefined> {
  const findings = Object.entries(await judge(life))
  if (findings.length === 0) return undefined
  const lines = findings.map(([check, finding]) => `seed ${life.seed}, ${life.algorithm}: ${check}: ${finding}`)
  if (shrinks) lines.push(`  node test/lives/main.ts '${JSON.stringify(await shrink(life, findings[0]![0]))}'`)
  return lines.join('\n')
}
