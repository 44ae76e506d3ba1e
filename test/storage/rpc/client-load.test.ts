/** Which errors a storage node counts as client-visible failures. */

import { expect } from 'chai'
import { type ErrorCode, StoreError } from '../../../src/model/errors.ts'
import { ClientLoad } from '../../../src/storage/rpc/client-load.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { silentLog, silentMetrics } from '../../support/fakes/sinks.ts'

describe('client load', () => {
  it('counts no failure for bytes that the client changed before they arrived', () => {
    const load = new ClientLoad({ clock: new ManualClock(), log: silentLog, metrics: silentMetrics }, () => 0)
    const failures = (method: 'putChunk' | 'getChunk', code: ErrorCode): number | undefined => {
      load.failed(new StoreError(code, 'for the test'), { method, trace: 1, chunk: 1 })
      return load.take().failures
    }
    expect(failures('putChunk', 'CORRUPT')).to.equal(0)
    expect(failures('getChunk', 'CORRUPT')).to.equal(1)
    expect(failures('putChunk', 'DISK_FAILED')).to.equal(1)
  })
})
