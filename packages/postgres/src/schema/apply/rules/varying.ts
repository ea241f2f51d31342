import { all, as, strings } from '../../definitions/statement.ts'

// `meridian schema apply` runs a migration separately in each region's database, so `now()` or `random()` would store
// different values in each. The planner uses this file to find such expressions, and refuses them.

/** Common functions whose result depends on their arguments alone. Any other function is assumed to vary. */
const SAME_EVERYWHERE = new Set(
  `abs array_append array_cat array_length array_remove array_to_string ascii btrim cardinality ceil ceiling char_length
   chr concat concat_ws count decode div encode floor generate_series initcap json_build_array json_build_object
   jsonb_build_array jsonb_build_object jsonb_set left length like_escape lower lpad ltrim make_date make_interval max
   md5 min mod position power regexp_replace repeat replace reverse right round rpad rtrim sha256 sign split_part
   string_to_array strpos substr substring sum timezone to_json to_jsonb translate trunc unnest upper`.split(/\s+/),
)
const MOMENTS = /^\s*(now|today|tomorrow|yesterday)\s*$/i

/**
 * Names an expression in a parse tree that may have another value in each database. Undefined if there is none.
 *
 * @param mayBeTime whether a string literal without a cast, such as 'now', may be read as a date or time
 */
export function varyingIn(tree: unknown, mayBeTime: boolean): string | undefined {
  const call = all(tree, 'FuncCall')
    .map(({ funcname }) => strings(funcname).join('.'))
    .find((name) => !SAME_EVERYWHERE.has(name.replace(/^pg_catalog\./, '')))
  if (call !== undefined) return `${call}()`
  const [special] = all(tree, 'SQLValueFunction')
  if (special !== undefined) return special.op?.replace(/^SVFOP_|_N$/g, '')
  const casts = all(tree, 'TypeCast').filter(({ typeName }) =>
    /^(date|time)/.test(strings(typeName?.names).at(-1) ?? ''),
  )
  const texts = mayBeTime ? all(tree, 'A_Const') : casts.flatMap(({ arg }) => as(arg, 'A_Const') ?? [])
  const moment = texts.find(({ sval }) => MOMENTS.test(sval?.sval ?? ''))
  return moment && `'${moment.sval?.sval}'`
}
