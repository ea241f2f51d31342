// The form of a refusal: an error with which Meridian rejects a statement that it cannot run across regions. The errors and the
// reference page `docs/reference/refusals.md` are made from the same texts. Each refusal has a stable name, which its error
// carries in the DETAIL field, such as `Reason: tenant-change.`

/**
 * The texts of one kind of error with which Meridian refuses a statement. `message` and `hint` may have placeholders, such
 * as `{table}`.
 */
export interface RefusalText {
  /** The SQLSTATE. */
  readonly code: string
  /** For the reference page: when the error occurs, in Markdown. */
  readonly when: string
  readonly message: string
  readonly hint?: string
  /**
   * Stands for the message in `meridian status`. It is needed if the message may name a tenant, because all regions see that
   * status.
   */
  readonly withoutTenants?: string
  /** For the reference page: what to do, in Markdown. It is needed if the hint is missing or has placeholders. */
  readonly remedy?: string
}

type PlaceholderIn<Text> = Text extends `${string}{${infer Name}}${infer Rest}` ? Name | PlaceholderIn<Rest> : never

/** The names of the placeholders in the message and the hint of a refusal. */
type Placeholder<Text> = PlaceholderIn<Text[keyof Text & ('message' | 'hint')]>

/** The argument that gives each placeholder of a refusal its value. A refusal without placeholders takes none. */
export type Values<Text> = [Placeholder<Text>] extends [never]
  ? []
  : [values: Readonly<Record<Placeholder<Text>, string>>]

export const PLACEHOLDER = /\{(\w+)\}/g

/**
 * Returns the detail of an error, which tells the stable name of its reason.
 */
export const reasonDetail = (name: string): string => `Reason: ${name}.`

/**
 * Returns the name of the reason in the detail of an error, if there is one.
 */
export const reasonIn = (detail: string | undefined): string | undefined =>
  /\bReason: ([a-z-]+)\.$/.exec(detail ?? '')?.[1]
