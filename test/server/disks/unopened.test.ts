/** Which disks `holdfast server --systemd` reports as not open. */

import { expect } from 'chai'
import type { ListedDisk } from '../../../src/sdk/disks/types.ts'
import { findUnopened, type UnopenedDisk } from '../../../src/server/disks/unopened.ts'

const open: ListedDisk = {
  number: 2,
  machine: 'alpha',
  node: 's1',
  path: '/a',
  serial: '',
  state: 'ok',
  reason: '',
  draining: false,
  smart: 'unknown',
  smartReason: '',
  usage: { chunks: 0, usedBytes: 0, capacityBytes: 1 },
}
const failed: ListedDisk = { ...open, number: 1, state: 'failed', reason: 'EIO', usage: null }

/** The leader gives these answers in turn, and repeats the last. */
function find(...answers: ListedDisk[][]): Promise<UnopenedDisk[]> {
  let nowMs = 0
  const clock: Parameters<typeof findUnopened>[0] = {
    monotonicMs: () => nowMs,
    after: (delayMs, run) => {
      nowMs += delayMs
      run()
      return { cancel: () => undefined }
    },
  }
  const last = answers.at(-1) ?? []
  return findUnopened(clock, [{ id: 's1', disks: ['/a'] }], async () => answers.shift() ?? last)
}

describe('the disks of a machine that are not open', () => {
  it('include a failed one, although another machine has an open disk at its path', async () => {
    const [disk] = await find([failed, { ...open, node: 's2' }])
    expect(disk).to.include({ path: '/a', reason: 'EIO' })
    expect(disk?.advice).to.include('"holdfast disk replace 1"')
  })

  it('include one that is still opening, without the advice to replace it', async () => {
    for (const listed of [[], [{ ...open, usage: null }], [{ ...open, reason: 'its node is opening it' }]])
      expect((await find(listed))[0]?.advice).to.match(/^Wait /)
  })

  it('exclude a replacement, a suspect disk and one whose report comes late', async () => {
    expect(await find([failed, open])).to.eql([])
    expect(await find([{ ...open, state: 'suspect', reason: 'slow' }])).to.eql([])
    expect(await find([], [failed], [open])).to.eql([])
  })
})
