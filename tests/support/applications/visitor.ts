export interface Page {
  readonly status: number
  /** Of a redirect. */
  readonly location: string | null
  readonly text: string
}

/** A browser for a Django site: it keeps cookies, and sends the token against CSRF. It follows no redirect. */
export class Visitor {
  readonly #cookies = new Map<string, string>()
  /** The port of the web server that it uses now. */
  port: number

  constructor(port: number) {
    this.port = port
  }

  async post(path: string, fields: Readonly<Record<string, string>> = {}): Promise<Page> {
    if (!this.#cookies.has('csrftoken')) await this.get('/login/')
    return this.get(path, new URLSearchParams({ ...fields, csrfmiddlewaretoken: this.#cookies.get('csrftoken') ?? '' }))
  }

  /** Fails unless the form is accepted. @returns where it leads */
  async submit(path: string, fields?: Readonly<Record<string, string>>): Promise<string> {
    const { status, location, text } = await this.post(path, fields)
    if (location === null || location.includes('?next='))
      throw new Error(`${path} answered ${status} ${location ?? text.slice(0, 1500)}`)
    return location
  }

  async get(path: string, body?: URLSearchParams): Promise<Page> {
    const cookie = Array.from(this.#cookies, (pair) => pair.join('=')).join('; ')
    const response = await fetch(`http://127.0.0.1:${this.port}${path}`, {
      ...(body && { method: 'POST', body }),
      // Errors then come as plain text.
      headers: { cookie, accept: 'text/plain' },
      redirect: 'manual',
    })
    for (const line of response.headers.getSetCookie()) {
      const [, name = '', value = ''] = /^([^=]+)=([^;]*)/.exec(line) ?? []
      this.#cookies.set(name, value)
    }
    return { status: response.status, location: response.headers.get('location'), text: await response.text() }
  }
}
