import { sha256Of } from '../../../core/bytes/sha256.ts'
import { isMapping } from '../../../core/settings/merge.ts'
import type { ChatOptions } from '../chat/chat-template.ts'
import { withNumbers } from '../chat/written-numbers.ts'
import { parsedCell, type Turn } from '../files/record-content.ts'
import { type Finding, patternFinder } from './finding.ts'
import { unlistedNames } from './names.ts'
import { PersonalData } from './personal-data.ts'
import { readRules } from './read-rules.ts'
import type { Redaction } from './redaction.ts'

/**
 * The version of the detector, which is part of the key of cached tokens. Raise it when the same text would give other
 * findings.
 */
const VERSION = 5

/** Characters of a file that are searched at a time, and how many of them again with the next: more than a private key has. */
const BLOCK = 128 * 1024
const OVERLAP = 12 * 1024

/** A finding in its text. */
export interface Detail extends Finding {
  text: string
  /** The detail's line, if it is in a text file. */
  line?: number
  /** Whether the detail is the first of its kind in an answer that is trained on. */
  marksAnswer?: boolean
}

type ChatInput = Pick<ChatOptions, 'tools' | 'variables'> & { turns: Turn[] }

type OnDetail = (detail: Detail) => void

/** Reports the details in a site's data as it is read, and replaces them if the site has chosen so. */
export class Redactor {
  readonly detector: PersonalData
  /** Redactors with the same id make the same of a text. */
  readonly id: string
  readonly checksNames: boolean
  /** Warnings about the site's own files of names and rules. */
  readonly warnings: string[] = []
  readonly #replaces: boolean

  private constructor(detector: PersonalData, rules: Awaited<ReturnType<typeof readRules>>, replaces: boolean) {
    this.detector = detector
    this.id = sha256Of(JSON.stringify([VERSION, replaces, rules]))
    this.checksNames = (rules.findNames || rules.names.length > 0) && !rules.keepKinds.includes('name')
    this.#replaces = replaces
  }

  /**
   * Creates a redactor with the site's own rules and names.
   * @throws MurmurError see `readRules`
   */
  static async open(redaction: Redaction): Promise<Redactor> {
    const rules = await readRules(redaction)
    const finders = Object.entries(rules.patterns).map(([kind, source]) =>
      patternFinder(kind, new RegExp(source, 'gmu')),
    )
    if (rules.findNames) finders.push(await unlistedNames())
    const redactor = new Redactor(new PersonalData(rules.names, { ...rules, finders }), rules, redaction.replace)
    if (redaction.names && rules.names.length === 0)
      redactor.warnings.push(`${redaction.names} lists no names, so it hides none: write one name a line`)
    return redactor
  }

  /**
   * Reports a text's details, and returns the text, with placeholders if the site has chosen them.
   * @param label the name of the text's field, which may say what it is, as "password" does
   */
  text(text: string, onDetail?: OnDetail, label = ''): string {
    const findings = label ? this.#labelled(`${label}: `, text) : this.detector.in(text)
    for (const finding of findings) onDetail?.({ ...finding, text })
    if (!this.#replaces || findings.length === 0) return text
    const replaced = withPlaceholders(text, findings)
    // Answers in JSON stay valid where a number was.
    return /^\s*[{[]/.test(text) && parsedCell(text)
      ? replaced.replaceAll(/"[^"\\]*(?:\\.[^"\\]*)*"|-?(\[(?!true|false|null)[a-z]\w*\])/g, (all, bare) =>
          bare ? `"${bare}"` : all,
        )
      : replaced
  }

  /** Redacts a conversation. Every layout of examples becomes one, and a template sees nothing else. */
  conversation({ turns, tools, variables }: ChatInput): ChatInput & { details: Detail[] } {
    const details: Detail[] = []
    const note = (detail: Detail): void => void details.push(detail)
    return {
      turns: turns.map(turn => this.#turn(turn, note)),
      tools: this.#json(tools, note),
      variables: this.#json(variables, note),
      details,
    }
  }

  /** Redacts a file's text, and yields it in new pieces that cut no detail in two. */
  async *pieces(pieces: AsyncIterable<string>, onDetail?: OnDetail): AsyncGenerator<string> {
    let rest = ''
    let line = 1
    const take = (border: number): string => {
      const findings = this.detector.in(rest.slice(0, BLOCK)).filter(({ start }) => start < border)
      const text = rest.slice(0, Math.max(border, findings.at(-1)?.end ?? 0))
      rest = rest.slice(text.length)
      let lineEnd = text.indexOf('\n')
      const lineAt = (position: number): number => {
        for (; lineEnd >= 0 && lineEnd < position; line++) lineEnd = text.indexOf('\n', lineEnd + 1)
        return line
      }
      for (const finding of findings) onDetail?.({ ...finding, text, line: lineAt(finding.start) })
      lineAt(text.length)
      return this.#replaces ? withPlaceholders(text, findings) : text
    }
    for await (const piece of pieces) {
      rest += piece
      while (rest.length > BLOCK) yield take(borderOf(rest))
    }
    yield take(rest.length)
  }

  /** Redacts a message. Its role and the ids of calls stay, since templates rely on them. */
  #turn(turn: Turn, note: OnDetail): Turn {
    const kinds = new Set<string>()
    const onDetail: OnDetail = detail => {
      note({ ...detail, marksAnswer: turn.isTrained && !kinds.has(detail.kind) })
      kinds.add(detail.kind)
    }
    const { content, reasoning_content: reasoning, tool_calls: calls } = turn
    const read = { ...turn, content: this.text(content, onDetail) }
    if (reasoning) read.reasoning_content = this.text(reasoning, onDetail)
    if (calls) read.tool_calls = calls.map(call => ({ ...call, function: this.#json(call.function, onDetail) }))
    return read
  }

  /** Redacts the keys, strings and numbers of a JSON value. A number that is replaced becomes a string. */
  #json<T>(value: T, onDetail: OnDetail, label?: string): T {
    if (Array.isArray(value)) return value.map(item => this.#json(item, onDetail, label)) as T
    if (isMapping(value))
      return Object.fromEntries(
        Object.entries(value).map(([key, item]) => [this.text(key, onDetail), this.#json(item, onDetail, key)]),
      ) as T
    if (value === undefined || value === null) return value
    const written = withNumbers(String(value))
    const read = this.text(written, onDetail, label)
    return read === written ? value : (read as T)
  }

  #labelled(label: string, text: string): Finding[] {
    const moved = this.detector
      .in(label + text)
      .map(({ kind, start, end }) => ({ kind, start: Math.max(0, start - label.length), end: end - label.length }))
      .filter(({ end }) => end > 0)
    // A user's pattern may be anchored to the start.
    return moved.length > 0 ? moved : this.detector.in(text)
  }
}

/** Chooses where to cut a block: between lines if possible, so that a key stays with its label. */
function borderOf(text: string): number {
  const last = BLOCK - OVERLAP
  return ['\n', ', ', ' '].map(gap => text.lastIndexOf(gap, last)).find(at => at > last / 2) ?? last
}

/**
 * Replaces findings by their kinds, as in "Call [name] on [phone]." Invented values in their place would teach a model
 * to make up plausible ones.
 */
export function withPlaceholders(text: string, findings: readonly Finding[]): string {
  const parts = findings.map(({ kind, start }, i) => `${text.slice(findings[i - 1]?.end ?? 0, start)}[${kind}]`)
  return parts.join('') + text.slice(findings.at(-1)?.end ?? 0)
}
