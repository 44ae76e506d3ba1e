/** The S3 operations that list objects and versions. */

import type { Operation } from '../call.ts'
import { listObjects, listObjectsV2, listObjectVersions } from './list.ts'

export const listingOperations: readonly Operation[] = [
  { name: 'ListObjects', method: 'GET', target: 'bucket', run: listObjects },
  {
    name: 'ListObjectsV2',
    method: 'GET',
    target: 'bucket',
    when: ({ query }) => query.has('list-type'),
    run: listObjectsV2,
  },
  { name: 'ListObjectVersions', method: 'GET', target: 'bucket', subresource: 'versions', run: listObjectVersions },
]
