/** `ls` and `du` for a user who may list only a part of a bucket. */

import { expect } from 'chai'
import type { Store } from '../../../src/sdk/api/types.ts'
import { runHoldfast, type Said } from '../../support/command-line.ts'

describe('buckets whose totals are hidden', () => {
  const buckets = [
    { name: 'mine', createdMs: 0, objects: 2, bytes: 7 },
    { name: 'shared', createdMs: 0, objects: 0, bytes: 0, totalsHidden: true },
  ]
  const usage = { oldVersions: () => [], openUploads: () => [] }
  const store = { usage, buckets: { list: async () => buckets }, close: async () => undefined } as unknown as Store
  const run = (...args: string[]): Promise<Said> => runHoldfast(args, { connect: async () => store })

  it('have no numbers in ls', async () => {
    expect((await run('ls')).out)
      .to.match(/^mine +2 +7 B /m)
      .and.match(/^shared +- +- /m)
    expect(JSON.parse((await run('ls', '--json')).out)).to.deep.equal([
      buckets[0],
      { ...buckets[1], objects: null, bytes: null },
    ])
  })

  it('are left out of du, with a warning', async () => {
    const { out, err } = await run('du')
    expect(out).to.include('mine/').and.not.include('shared')
    expect(err).to.include('shared')
  })
})
