/** Checks the types of arguments, because JavaScript callers have no compiler to do it. */

import { StoreError } from '../../model/errors.ts'

function refuse(message: string): never {
  throw new StoreError('INVALID_ARGUMENT', message)
}

export function kindOf(value: unknown): string {
  if (value === null) return 'null'
  return Array.isArray(value) ? 'a list' : value === undefined ? 'nothing' : `a value of type ${typeof value}`
}

/** Throws INVALID_ARGUMENT unless `value` is a well-formed string. */
export function checkText(value: unknown, what: string): asserts value is string {
  if (typeof value !== 'string') refuse(`${what} is ${kindOf(value)}: give a string`)
  if (!value.isWellFormed()) refuse(`${what} has half a surrogate pair: use valid Unicode`)
}

export function checkRecord(value: unknown, what: string): asserts value is Record<string, unknown> {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    refuse(`${what} is ${kindOf(value)}: give an object`)
  }
}

/** Throws INVALID_ARGUMENT unless `value` is a non-negative safe integer. */
export function checkWholeNumber(value: unknown, what: string): asserts value is number {
  if (!Number.isSafeInteger(value) || (value as number) < 0) refuse(`${what} ${String(value)} is not a whole number`)
}
