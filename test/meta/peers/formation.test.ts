/** A copy of a member's directory, started elsewhere, must not replace the running member. */

import { expect } from 'chai'
import type { MetaConfig } from '../../../src/config/types.ts'
import type { Env } from '../../../src/ports/env.ts'
import type { Files } from '../../../src/ports/files.ts'
import { Formation } from '../../../src/meta/peers/formation.ts'
import { newIdentity, readIdentity, writeIdentity } from '../../../src/meta/common/identity.ts'
import { raftMethods } from '../../../src/wire/methods.ts'
import { Cluster, hexId } from '../raft-cluster.ts'
import { codeOf } from '../../support/outcomes.ts'

describe('a meta node at another address than its cluster knows', () => {
  const incarnation = hexId(7)
  const asked: string[] = []
  /** How many times m1 reports that it is in contact with the member. */
  let heard = 0

  /** `there` answers at the old address. */
  async function started(there: (formation: Formation) => string): Promise<Formation> {
    asked.length = 0
    const stored = new Map<string, Uint8Array>()
    const files = {
      read: async (name: string) => stored.get(name),
      write: async (name: string, bytes: Uint8Array) => void stored.set(name, bytes),
    } as unknown as Files
    await writeIdentity(files, { ...newIdentity('m3', incarnation, false), clusterId: hexId(1) })
    const call = async (address: string, _method: unknown, request: { addresses: string[] }) => {
      asked.push(`${address} ${request.addresses.join()}`)
      return {
        node: address.split(':')[0],
        incarnation: there(formation),
        hearsAsker: address === 'm1:1' && heard-- > 0,
      }
    }
    const clock = {
      after: (_delayMs: number, handler: () => void) => (queueMicrotask(handler), { cancel: () => undefined }),
    }
    const config = { id: 'm3', witness: false, advertise: ['new:1'], listen: 'new:1', peers: [] }
    const formation = new Formation(
      { net: { call }, clock } as unknown as Env,
      files,
      config as unknown as MetaConfig,
      2,
    )
    await formation.load()
    return formation
  }

  it('does not start while a process with the same directory runs there', async () => {
    const formation = await started(() => incarnation)
    expect(await codeOf(formation.checkAlone(['new:1', 'old:1']))).to.equal('LOCKED')
    // The copy does not announce its address, because the cluster would switch to it.
    expect(asked).to.deep.equal(['old:1 '])
  })

  it('starts when another node is there now, or the old address is one of its own', async () => {
    await (await started(() => hexId(8))).checkAlone(['old:1'])
    const itself = await started((formation) => {
      formation.asked('m3', incarnation)
      return incarnation
    })
    await itself.checkAlone(['old:1'])
    expect(asked).to.have.length(1)
  })

  it('does not start at the same address either while other members are in contact with it', async () => {
    const others = [
      { id: 'm1', address: 'm1:1' },
      { id: 'm2', address: 'm2:1' },
    ]
    const formation = await started(() => hexId(8))
    // The previous process crashed.
    heard = 3
    await formation.checkAlone(['new:1'], others)
    expect(asked).to.have.length(8)
    heard = Number.POSITIVE_INFINITY
    expect(await codeOf(formation.checkAlone(['new:1'], others))).to.equal('LOCKED')
  })
})

describe('a meta node that is asked by another member', () => {
  it('reports whether it is in contact with that member', async () => {
    const cluster = new Cluster(['m1', 'm2', 'm3'])
    await cluster.startAll()
    const leader = await cluster.untilLeader()
    await cluster.run(1000)
    const [member, other] = cluster.hosts.filter((host) => host !== leader)
    if (member === undefined || other === undefined) throw new Error('no followers')
    const identity = await readIdentity(member.stores().files, 'test')
    if (identity === undefined) throw new Error('no identity')
    const { node: from, incarnation, clusterId } = identity
    const hears = async (who: string): Promise<unknown> => {
      const request = { from, incarnation: who, clusterId, peers: [], addresses: [] }
      const call = cluster.net
        .client(other.process)
        .call(leader.address, raftMethods.hello, request, { timeoutMs: 1000 })
      return await cluster.outcome(call.then(({ hearsAsker }) => hearsAsker))
    }
    expect(await hears(incarnation)).to.deep.equal({ value: true })
    expect(await hears(hexId(9)), 'another directory').to.deep.equal({ value: false })
    cluster.crash(member)
    await cluster.run(300)
    expect(await hears(incarnation)).to.deep.equal({ value: false })
  })
})
