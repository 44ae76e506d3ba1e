/** Validates the policy that narrows a new key. */

import { utf8Length } from '../../base/bytes.ts'
import { parsePolicy } from '../../core/auth/policy.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'

/** Returns the document without white space, or undefined if none is given. An empty one is INVALID_ARGUMENT. */
export function checkedScope(document: string | null | undefined, bytesMax: number): string | undefined {
  if (document === null || document === undefined) return undefined
  try {
    parsePolicy('', document)
  } catch (error) {
    const { code, message } = asStoreError(error, 'read the policy')
    throw new StoreError(code, message, { details: { reason: 'malformed-policy' } })
  }
  const compact = document.replaceAll(/("(?:[^"\\]|\\.)*")|\s+/g, '$1')
  const length = utf8Length(compact)
  if (length <= bytesMax) return compact
  throw new StoreError(
    'INVALID_ARGUMENT',
    `the policy has ${length} bytes without white space: use at most ${bytesMax}`,
    { details: { reason: 'policy-too-large' } },
  )
}
