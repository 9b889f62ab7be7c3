/** The steps of an outgoing connection, in their order. */
export type ConnectStep = 'proxy' | 'password' | 'certificate' | 'upgrade' | 'peer'

/** A connection failed at a known step. It has no `cause`, because the errors of libraries can hold the proxy's password. */
export class ConnectError extends Error {
  override readonly name = 'ConnectError'
  readonly step: ConnectStep
  readonly remedy: string

  constructor(step: ConnectStep, message: string, remedy: string) {
    super(message)
    this.step = step
    this.remedy = remedy
  }
}
