/** The Batch call and its command, in the cases that `store.apply` does not reach. */

import { expect } from 'chai'
import { encodeCommand } from '../../../src/core/meta/schema/commands.ts'
import { GuardKit } from '../access/kit.ts'

describe('a batch', () => {
  const addUser = { name: 'eve' }

  it('needs cluster version 4, and takes a bounded number of the listed calls', async () => {
    const kit = await GuardKit.open()
    const root = await kit.user('root', 'admin')
    expect((await root.refused('batch', {})).message).to.include('holdfast upgrade')
    await kit.meta.log.command({ kind: 'raiseVersion', version: 4 })
    for (const other of [{ deleteBucket: { name: 'photos' } }, { batch: {} }, {}]) {
      const { refusal } = await root.call('batch', { calls: [{ addUser }, other] })
      expect(refusal).to.include({ at: 1, code: 'INVALID_ARGUMENT' })
    }
    const calls = Array.from({ length: 4097 }, () => ({}))
    expect((await root.refused('batch', { calls })).message).to.include('4096')
    expect(kit.meta.machine.points.user('eve')).to.equal(undefined)
  })

  it("shows and takes the digests of servers' files only with holdfast:ManageAccess", async () => {
    const kit = await GuardKit.open()
    const [root, alice] = [await kit.user('root', 'admin'), await kit.user('alice', 'write photos')]
    await kit.meta.log.command({ kind: 'raiseVersion', version: 4 })
    const startFile = 'a'.repeat(32)
    expect((await alice.refused('batch', { startFile })).code).to.equal('PERMISSION_DENIED')
    expect((await root.refused('batch', { startFile: 'a' })).code).to.equal('INVALID_ARGUMENT')
    await root.call('batch', { startFile })
    expect((await root.call('batch', {})).startFiles).to.eql([startFile])
    expect((await alice.call('batch', {})).startFiles).to.eql([])
  })

  it('leaves nothing if a command is refused after the check, and is applied once', async () => {
    const { log, machine } = (await GuardKit.open()).meta
    await log.command({ kind: 'raiseVersion', version: 4 })
    const add = encodeCommand({ kind: 'addUser', nowMs: 0, ...addUser, key: [], policies: [], groups: [] })
    const run = async (...commands: Uint8Array[]): Promise<unknown> =>
      (await log.command({ kind: 'batch', revision: 0, commands, startFile: undefined })).reply
    expect(await run(add, add)).to.include({ code: 'ALREADY_EXISTS' })
    expect(machine.points.user('eve')).to.equal(undefined)
    expect(await run(add)).to.include({ ok: true })
    expect(await run(add)).to.include({ code: 'CONFLICT' })
  })
})
