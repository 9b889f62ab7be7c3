import { WARNINGS } from '../../../src/core/warnings.ts'

const INTRODUCTION = `# Warnings

<!-- Generated from src/core/warnings.ts by \`npm run docs:api\`. -->

A warning does not stop a peer. It is printed, and recorded in the run directory's \`events.jsonl\` with one of these names as its \`reason\`.
What does stop a peer has an [exit code](exit-codes.md).
`

export function warningsPage(): string {
  const sections = Object.entries(WARNINGS).map(([topic, reasons]) => {
    const rows = Object.entries(reasons).map(
      ([reason, [cause, remedy]]) => `| \`${reason}\` | ${cause} | ${remedy} |\n`,
    )
    return `## ${topic}\n\n| Reason | Cause | Remedy |\n|---|---|---|\n${rows.join('')}`
  })
  return [INTRODUCTION, ...sections].join('\n')
}
