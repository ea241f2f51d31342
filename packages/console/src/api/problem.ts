/** Why a call failed. */
export class Problem extends Error {
  /** The HTTP status; 0 if no answer came. */
  readonly status: number
  /** One of `meridian errors`, if the server named one. */
  readonly code: string | undefined

  constructor(status: number, message: string, code?: string) {
    super(message)
    this.status = status
    this.code = code
  }

  /** Another try would be refused too, and each refusal is recorded. */
  get isRefusal(): boolean {
    return this.status === 401 || this.status === 403
  }

  /** A change may have taken effect in spite of it. */
  get isOutcomeUnknown(): boolean {
    return this.status === 0 || this.status >= 500
  }
}

/** @param body a problem document of RFC 9457, or whatever a proxy has answered */
export function problemOfAnswer(status: number, body: unknown): Problem {
  const fields: Partial<Record<string, unknown>> = typeof body === 'object' ? { ...body } : {}
  const text = (name: string): string | undefined => (typeof fields[name] === 'string' ? fields[name] : undefined)
  return new Problem(
    status,
    text('detail') ?? text('title') ?? `The server answered with status ${status}.`,
    text('code'),
  )
}

export const problemOf = (error: unknown): Problem =>
  error instanceof Problem ? error : new Problem(0, 'The server did not answer.')
