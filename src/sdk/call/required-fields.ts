/** Fields of decoded answers. */

import { StoreError } from '../../model/errors.ts'

/** A field that an answer must have. */
export function present<T>(value: T | null | undefined, field: string): T {
  if (value === null || value === undefined) throw new StoreError('INTERNAL', `the answer has no field ${field}`)
  return value
}

/** These fields as they are. By name, because what has its default value is no own property of a message. */
export function pick<T, K extends keyof T>(message: T, ...fields: readonly K[]): Pick<T, K> {
  const picked = {} as Pick<T, K>
  for (const field of fields) picked[field] = message[field]
  return picked
}
