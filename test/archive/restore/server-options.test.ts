/** A restored server adopts the options in a point, so only an archive's own job may supply them. */

import { expect } from 'chai'
import { serverOptionsIn } from '../../../src/archive/restore/server-options.ts'
import { toHex } from '../../../src/base/bytes.ts'
import { encode } from '../../../src/base/schema.ts'
import { jobKeys, jobStateRecord, type JobTable, jobTableRecord } from '../../../src/core/meta/jobs/schema.ts'

describe('the server options of a point', () => {
  it('are the newest of its archives, and never those of another job', async () => {
    const jobs: JobTable['jobs'] = (['archive', 'archive', 'webhook'] as const).map((of, number) => ({
      of,
      name: `${number}`,
      number,
    }))
    const records = new Map([
      [toHex(jobKeys.table()), encode(jobTableRecord, { revision: 1, jobs, nextNoteSet: 1, droppedNoteSets: [] })],
    ])
    for (const [number, savedMs] of [2, 1, 3].entries()) {
      const state = JSON.stringify({ server: { savedMs, options: { from: number } } })
      records.set(toHex(jobKeys.state(number)), encode(jobStateRecord, { state }))
    }
    const archive = { table: () => ({ get: async (key: Uint8Array) => records.get(toHex(key)) }) }
    expect(await serverOptionsIn(archive as never, {} as never)).to.eql({ savedMs: 2, options: { from: 0 } })
  })
})
