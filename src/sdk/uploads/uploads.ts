/** Multipart uploads. */

import { StoreError } from '../../model/errors.ts'
import type { Uploads } from '../api/upload-types.ts'
import type { ObjectDeps } from '../objects.ts'

const notYet = (): Promise<never> => Promise.reject(new StoreError('INCOMPATIBLE_VERSION', 'not implemented'))

export function createUploads(_deps: ObjectDeps): Uploads {
  return {
    create: notYet,
    get: notYet,
    putPart: notYet,
    parts: notYet,
    complete: notYet,
    abort: notYet,
    list: notYet,
    partsOf: notYet,
  }
}
