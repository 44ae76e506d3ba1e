/** `holdfast machine`, on real nodes in virtual time. */

import { expect } from 'chai'
import type { Machine } from '../../../src/sdk/machines/types.ts'
import { Servers } from '../../meta/control/members/kit.ts'
import { runHoldfast, type Said } from '../../support/command-line.ts'

describe('holdfast machine', () => {
  let servers: Servers

  beforeEach(async () => {
    servers = await Servers.of('abc')
  })

  /** Virtual time passes only once the command has loaded and connected. */
  async function machine(...args: readonly string[]): Promise<Said> {
    let onConnect = (): void => undefined
    const connected = new Promise<void>((resolve) => (onConnect = resolve))
    const said = runHoldfast(['machine', ...args], {
      connect: async () => {
        onConnect()
        return servers.connect()
      },
    })
    await Promise.race([connected, said])
    return servers.wait(said)
  }

  it('lists machines as a table and as JSON', async () => {
    servers.machine('c').crash()
    await servers.pass(60_000)
    const [head, first, , third] = (await machine('ls')).out.split('\n')
    expect(head).to.match(/^MACHINE +ROLE +ADDRESS +ZONE +STATE +META +DISKS +FILESYSTEM USED$/)
    expect(first).to.match(/^a +server +10.0.0.1:7400 +z1 +up +a \(leader\) +1 +.* of 8.0 GiB$/)
    expect(third).to.match(/ down +c \(down\) /)
    const listed = JSON.parse((await machine('ls', '--json')).out) as Machine[]
    expect(listed[1]).to.deep.include({ name: 'b', role: 'server', nodes: ['b'], disks: 1, failedDisks: 0 })
  })

  it('begins and ends a maintenance, and needs --yes for a second one', async () => {
    expect((await machine('maintain', 'a', '--for', '2h')).out).to.match(/is now the leader\nmaintenance ends after 2h/)
    expect((await machine('maintain', 'b')).err).to.include('or give --yes')
    expect((await machine('maintain', 'b', '--yes')).code).to.equal(0)
    expect((await machine('activate', 'a')).out).to.equal('machine a is active\n')
    expect((await machine('maintain', 'a', '--for', '9d')).err).to.include('out of range')
  })

  it('removes a dead machine without --yes, and says what it knew', async () => {
    expect((await machine('remove', 'c')).err).to.include('join another machine first, or give --yes')
    servers.machine('c').crash()
    const { code, out, err } = await machine('remove', 'c')
    expect(code, err).to.equal(0)
    expect(err).to.equal('removing c: it does not answer, and is not declared down yet\n')
    expect(out).to.include('machine c is removed').and.to.include('the admin key and perhaps the master key')
  })

  it('points to recovery when there is no quorum', async () => {
    for (const name of 'bc') servers.machine(name).crash()
    await servers.pass(60_000)
    expect((await machine('remove', 'c')).err).to.include('holdfast help metadata/recovery')
  })

  it('shows and sets the number of members', async () => {
    expect((await machine('members')).out).to.equal('the cluster has 3 meta members and aims for 3\n')
    expect((await machine('members', '5')).out).to.include('aims for 5: join 2 more server machines')
    expect((await machine('members', '4')).err).to.include('"4" is not a number of meta members: use 3 or 5')
  })
})
