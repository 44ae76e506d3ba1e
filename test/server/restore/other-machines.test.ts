/** What a restore makes of the answers of the other machines (docs/RULES.md, history rule 9). */

import assert from 'node:assert/strict'
import type { NetClient } from '../../../src/ports/net.ts'
import { askMachines, checkNewest, type MachineAnswer } from '../../../src/server/restore/other-machines.ts'

describe('a restore beside other machines', () => {
  const own = { incarnation: 5, index: 100, file: '/disk/own.hfb', applied: { digest: 7 } }
  const answer = (name: string, incarnation: number, index: number) =>
    ({ name, newest: { incarnation, index, dataDirectory: `/${name}` } }) as MachineAnswer

  it('is refused if one has newer metadata, and names the newest', () => {
    assert.throws(() => checkNewest(own, [answer('a', 5, 101), answer('b', 6, 1)], '/c'), {
      code: 'CONDITION_FAILED',
      message: /"holdfast server --restore --data \/b" on machine b/,
    })
  })

  it('finds newer metadata on any storage node of a machine', async () => {
    const call = async (address: string) => answer('a', 5, address === 'a:7412' ? 101 : 0).newest
    const machine = { name: 'a', host: 'a', port: 7400, storageIds: ['a', 'a-2', 'a-3'] }
    const answers = await askMachines({ call } as unknown as NetClient, 'ours', [machine])
    assert.throws(() => checkNewest(own, answers, '/c'), /machine a have newer metadata/)
  })

  it('goes on if none has, and warns of those that did not answer', () => {
    const answers = [answer('a', 5, 100), answer('b', 4, 900), { name: 'd', newest: undefined }]
    assert.match(checkNewest(own, answers, '/c').join(), /may have newer metadata: d\./)
  })
})
