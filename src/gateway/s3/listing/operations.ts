/** The S3 operations that list objects and versions. */

import type { Operation } from '../call.ts'

export const listingOperations: readonly Operation[] = []
