/** Helpers for the fields of decoded replies. */

import { StoreError } from '../../model/errors.ts'

export function present<T>(value: T | null | undefined, field: string): T {
  if (value === null || value === undefined) throw new StoreError('INTERNAL', `the answer has no field ${field}`)
  return value
}

/** Copies fields by name. A spread would miss those with default values, which are not own properties of a message. */
export function pick<T, K extends keyof T>(message: T, ...fields: readonly K[]): Pick<T, K> {
  const picked = {} as Pick<T, K>
  for (const field of fields) picked[field] = message[field]
  return picked
}
