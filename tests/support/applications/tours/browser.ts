/** Several values give a field several times. */
export type Fields = Readonly<Record<string, string | readonly string[]>>

export interface Answer {
  /** The path and query after all redirects. */
  readonly path: string
  readonly text: string
}

/** It is far above any wait of the proxy, so that only a hanging request reaches it. */
const REQUEST_MS_MAX = 180_000

/** Keeps cookies, follows redirects and fills in forms. Each method throws for a status of 400 or more. */
export class Browser {
  readonly #cookies: Map<string, string>
  readonly #port: number

  constructor(port: number, cookies: Iterable<[string, string]> = []) {
    this.#port = port
    this.#cookies = new Map(cookies)
  }

  /** Returns a browser with copies of these cookies, for another instance of the application. */
  at(port: number): Browser {
    return new Browser(port, this.#cookies)
  }

  get(path: string): Promise<Answer> {
    return this.request(path)
  }

  post(path: string, fields: Fields = {}): Promise<Answer> {
    const body = new URLSearchParams()
    for (const [name, values] of Object.entries(fields)) for (const value of [values].flat()) body.append(name, value)
    return this.request(path, { method: 'POST', body })
  }

  /**
   * Posts the last form of a page that has the first of these fields. The other fields keep their defaults.
   *
   * @param at a page, or the path of one
   */
  async submit(at: string | Answer, fields: Fields = {}): Promise<Answer> {
    const page = typeof at === 'string' ? await this.get(at) : at
    const [first] = Object.keys(fields)
    const hasField = (html: string): boolean =>
      html.match(/<\w[^>]*>/g)?.some((tag) => attribute(tag, 'name') === first) === true
    const form = page.text
      .match(/<form\b[^>]*method=["']?post.*?<\/form>/gis)
      ?.findLast((each) => first === undefined || hasField(each))
    if (form === undefined)
      throw new Error(`${page.path} has no form with the field ${first}: ${textOf(page.text).slice(-700)}`)
    const action = attribute(/<form\b[^>]*>/i.exec(form)?.[0] ?? '', 'action')
    return this.post(this.#resolve(action ?? '', page.path), { ...defaultsOf(form), ...fields })
  }

  /** Calls an API. @returns undefined for an empty answer */
  async json<T>(method: string, path: string, body?: unknown, headers: Record<string, string> = {}): Promise<T> {
    const { text } = await this.request(path, {
      method,
      headers: { 'content-type': 'application/json', accept: 'application/json', ...headers },
      ...(body !== undefined && { body: JSON.stringify(body) }),
    })
    return (text === '' ? undefined : JSON.parse(text)) as T
  }

  async request(
    path: string,
    init: Omit<RequestInit, 'headers'> & { headers?: Record<string, string> } = {},
  ): Promise<Answer> {
    const cookie = Array.from(this.#cookies, (pair) => pair.join('=')).join('; ')
    const response = await fetch(`http://127.0.0.1:${this.#port}${path}`, {
      ...init,
      headers: { cookie, ...init.headers },
      redirect: 'manual',
      signal: AbortSignal.timeout(REQUEST_MS_MAX),
    })
    for (const line of response.headers.getSetCookie()) {
      const [, name = '', value = ''] = /^([^=]+)=([^;]*)/.exec(line) ?? []
      if (value === '' || value === '""') this.#cookies.delete(name)
      else this.#cookies.set(name, value)
    }
    const [text, location] = [await response.text(), response.headers.get('location')]
    if (response.status >= 400)
      throw new Error(`${init.method ?? 'GET'} ${path} answered ${response.status}: ${textOf(text).slice(0, 300)}`)
    return location !== null && response.status >= 300 ? this.get(this.#resolve(location, path)) : { path, text }
  }

  /** The host is dropped, so that no redirect leads away from the instance. */
  #resolve(reference: string, path: string): string {
    const { pathname, search } = new URL(reference, `http://127.0.0.1:${this.#port}${path}`)
    return pathname + search
  }
}

/** The words that a user sees in this HTML. */
export const textOf = (html: string): string =>
  unescaped(html.replaceAll(/<(script|style|head)\b.*?<\/\1>|<[^>]*>/gis, ' '))
    .replaceAll(/\s+/g, ' ')
    .trim()

/** Returns the first group of the pattern, and throws if the text has no match. */
export function found(pattern: RegExp, text: string): string {
  const match = pattern.exec(text)
  if (match === null) throw new Error(`${String(pattern)} is not in: ${textOf(text).slice(0, 1_000)}`)
  return match[1] ?? match[0]
}

function defaultsOf(form: string): Fields {
  const fields: Record<string, string[]> = {}
  for (const [, tag = '', kind, inner = ''] of form.matchAll(
    /(<(input|select|textarea)\b[^>]*>)(?:(?<!<input\b[^>]*>)(.*?)<\/\2>)?/gs,
  )) {
    const name = attribute(tag, 'name')
    if (name === undefined || /[\s"]disabled\b/.test(tag)) continue
    const values =
      kind === 'input' ? inputValues(tag) : kind === 'select' ? chosen(tag, inner) : [unescaped(inner.trim())]
    fields[name] = [...(fields[name] ?? []), ...values]
  }
  return fields
}

function inputValues(tag: string): string[] {
  const [type = 'text', value] = [attribute(tag, 'type'), attribute(tag, 'value')]
  if (type === 'checkbox' || type === 'radio') return /[\s"]checked\b/.test(tag) ? [value ?? 'on'] : []
  return type === 'submit' || type === 'file' ? [] : [value ?? '']
}

function chosen(select: string, inner: string): string[] {
  const options = inner.match(/<option\b[^>]*>/g) ?? []
  const selected = options.filter((option) => /[\s"]selected\b/.test(option))
  const sent = selected.length > 0 || /[\s"]multiple\b/.test(select) ? selected : options.slice(0, 1)
  return sent.map((option) => attribute(option, 'value') ?? '')
}

function attribute(tag: string, name: string): string | undefined {
  const match = new RegExp(`[\\s"']${name}=(?:"([^"]*)"|'([^']*)'|([^\\s>]*))`).exec(tag)
  const value = match?.[1] ?? match?.[2] ?? match?.[3]
  return value === undefined ? undefined : unescaped(value)
}

const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', '#39': "'", '#x27': "'" }
const unescaped = (html: string): string => html.replaceAll(/&([#\w]+);/g, (all, name: string) => ENTITIES[name] ?? all)
