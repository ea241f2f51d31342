// The proxy's analyzer follows a statement into functions and triggers to find which tenants it can reach. There,
// `where tenant_id = t` confines a table to whatever the caller has passed as `t`. This file binds the variables of
// stored code to those values. A variable that the code assigns stays unbound, and so confines nothing.

import type { Node } from 'libpg-query'
import type { KeyType } from '../db/keys.ts'
import type { Routine } from './catalog.ts'
import type { Equality } from './pins.ts'
import type { Use } from './scope.ts'

/** Returns where a value comes from, if that is known and the value has this type. */
export type Value = (type: KeyType) => Equality['source'] | undefined

/** Values by the names that code uses for them, such as `t`, `$1` or `new.tenant_id`. */
export type Variables = ReadonlyMap<string, Value>

/** Binds the parameters of a routine to the arguments of a call. */
export function bindArguments(
  { name: routine, parameters = [] }: Routine,
  args: readonly Node[],
  assigned: ReadonlySet<string>,
  valueOf: (argument: Node) => Value,
): Variables {
  const variables = new Map<string, Value>()
  const named = args.flatMap((each) => ('NamedArgExpr' in each ? [each.NamedArgExpr] : []))
  for (const [at, { name, type, isInput }] of parameters.entries()) {
    // Functions, procedures and their languages count the positions after an OUT parameter differently.
    if (!isInput) break
    const argument = at < args.length - named.length ? args[at] : named.find((each) => each.name === name)?.arg
    const names = [`$${at + 1}`, ...(name ? [name, `${routine}.${name}`] : [])]
    if (argument === undefined || names.some((each) => assigned.has(each))) continue
    for (const each of names) variables.set(each, (wanted) => (wanted === type ? valueOf(argument)(type) : undefined))
  }
  return variables
}

/** Binds the fields of NEW and OLD to the row for which a trigger fires. */
export function bindTriggerRow(use: Use, assigned: ReadonlySet<string>): Variables {
  const variables = new Map<string, Value>()
  for (const record of ['new', 'old'])
    for (const name of assigned.has(record) ? [] : use.table.columns.keys())
      if (!assigned.has(`${record}.${name}`)) variables.set(`${record}.${name}`, () => ({ use, name }))
  return variables
}
