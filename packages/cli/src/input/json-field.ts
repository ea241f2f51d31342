import { isAddress, messageOf } from '@meridian/topology'
import type { MeridianError } from '@meridian/topology'

/** A value of a JSON file with its path, for error messages. */
export class Field {
  readonly value: unknown
  readonly #invalid: (what: string) => MeridianError
  readonly #name: string

  constructor(invalid: (what: string) => MeridianError, name: string, value: unknown) {
    this.#invalid = invalid
    this.#name = name
    this.value = value
  }

  get(key: string): Field {
    if (typeof this.value !== 'object' || this.value === null || Array.isArray(this.value))
      throw this.#wrong('an object')
    const name = this.#name === 'the file' ? key : `${this.#name}.${key}`
    return new Field(this.#invalid, name, Object.hasOwn(this.value, key) ? Reflect.get(this.value, key) : undefined)
  }

  list(): Field[] {
    if (!Array.isArray(this.value)) throw this.#wrong('a list')
    return this.value.map((each: unknown, index) => new Field(this.#invalid, `${this.#name}[${index}]`, each))
  }

  text(): string {
    if (typeof this.value !== 'string') throw this.#wrong('text')
    return this.value
  }

  texts(): Record<string, string> {
    if (typeof this.value !== 'object' || this.value === null || Array.isArray(this.value))
      throw this.#wrong('an object')
    return Object.fromEntries(Object.keys(this.value).map((key) => [key, this.get(key).text()]))
  }

  address(): string {
    const text = this.text()
    if (!isAddress(text)) throw this.#wrong('host:port')
    return text
  }

  processId(): number {
    if (typeof this.value !== 'number' || !Number.isInteger(this.value) || this.value < 1)
      throw this.#wrong('a process id')
    return this.value
  }

  parsed<T>(parse: (text: string) => T): T {
    const text = this.text()
    try {
      return parse(text)
    } catch (error) {
      throw this.#invalid(`${this.#name}: ${messageOf(error)}`)
    }
  }

  #wrong(expected: string): MeridianError {
    return this.#invalid(`${this.#name} is not ${expected}`)
  }
}
