/** Gives `store.apply` the checks that the commands of `holdfast archive` make. */

import type { Store } from '../../../sdk/api/types.ts'
import type { ArchiveChecks, CheckOptions } from '../../../sdk/apply/archive-checks.ts'
import type { S3Env } from '../../s3/connection.ts'
import { checkRemoval } from './archives.ts'
import { testNewArchive, testStore, warnOfUnknownBuckets } from './configure.ts'
import type { Operator } from './operator.ts'

export function createArchiveChecks(store: Store, env: S3Env): ArchiveChecks {
  const operator = ({ signal, onWarning }: CheckOptions): Operator => ({ store, env, signal, onWarning })
  return {
    testNew: (archive, options) => testNewArchive(operator(options), archive, options.mayWrite ? 'write' : 'check'),
    testStore: (access, lockMs, options) =>
      testStore(operator(options), access, { readOnly: false, lockMs }, options.mayWrite ? 'if free' : 'never'),
    checkExcluded: (buckets, options) => warnOfUnknownBuckets(operator(options), buckets),
    checkRemoval: (job, options) => checkRemoval(operator(options), job),
  }
}
