import type { ExecutionContext } from 'ava'

type Body = (t: ExecutionContext, ...args: unknown[]) => void | Promise<void>

export interface CollectedTest {
  title: string
  body: Body
  serial: boolean
  skip: boolean
}

export const collected: CollectedTest[] = []

function collector(serial: boolean) {
  const declare =
    (skip: boolean) =>
    (title: string, body: Body, ...args: unknown[]) =>
      void collected.push({ title, body: t => body(t, ...args), serial, skip })
  return Object.assign(declare(false), { skip: declare(true) })
}

/**
 * What `import test from 'ava'` gives a file that shares its process.
 * @public
 */
export default Object.assign(collector(false), { serial: collector(true) })
