/** The S3 operations on objects. */

import type { Operation } from '../call.ts'

export const objectOperations: readonly Operation[] = []
