/** What a restore says about a source that it skips. */

import { expect } from 'chai'
import { BackupDamage } from '../../../src/core/meta/schema/backup-format.ts'
import { lostAdvice } from '../../../src/meta/wal/format.ts'
import { corruptStoreAdvice } from '../../../src/model/disks/advice.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { faultOf } from '../../../src/server/restore/survey.ts'

describe('the fault of a skipped source', () => {
  it('has none of the advice that is meant for a running member or a single file', () => {
    for (const error of [
      new StoreError('CORRUPT', `it is damaged${lostAdvice}`),
      new StoreError('CORRUPT', `it is damaged${corruptStoreAdvice}`),
      new BackupDamage('it is damaged', ': take another'),
    ])
      expect(faultOf(error)).to.equal('it is damaged')
  })
})
