/**
 * Two meta nodes and a witness on real processes. Writes continue if any one of the three is lost. A full node that
 * runs alone reports this. If it is lost too, the cluster waits for it rather than lose acknowledged writes
 * (docs/RULES.md, rule 8).
 */

import { readdir, rm } from 'node:fs/promises'
import { expect } from 'chai'
import { connect } from '../../../src/main/index.ts'
import { isStoreError } from '../../../src/model/errors.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { TestCluster } from '../../support/cluster.ts'
import { MetaLoad } from '../../support/clients/meta-load.ts'
import { until } from '../../support/processes.ts'

describe('real processes: two meta nodes and a witness', () => {
  let cluster: TestCluster
  let store: Store
  let load: MetaLoad

  before(async () => {
    cluster = await TestCluster.start({ storage: 0, witnesses: ['m3'] })
    store = await connect({ meta: cluster.meta })
    load = await MetaLoad.start(store)
    await load.goesOn()
  })

  after(async () => {
    await load?.stop()
    await store?.close()
    await cluster?.stop()
  })

  async function full(): Promise<{ leader: string; other: string }> {
    const leader = await cluster.leader()
    expect(leader).not.to.equal('m3')
    return { leader, other: leader === 'm1' ? 'm2' : 'm1' }
  }

  async function hasCode(code: string): Promise<boolean> {
    return (await store.admin.status()).codes.some((one) => one.code === code)
  }

  /** Restarts the node and waits until both full nodes have the same state. */
  async function back(id: string): Promise<void> {
    cluster.startNode(id)
    await until('nobody is alone', async () => !(await hasCode('META_ONE_COPY')))
    await load.goesOn()
    // Under load, a follower may be a commit behind at every look.
    await load.pausedFor(cluster.untilAgreed(['m1', 'm2']))
  }

  it('shows its role, and keeps no state', async () => {
    const { meta } = await store.admin.status()
    expect(meta.find((node) => node.id === 'm3')?.role).to.equal('witness')
    expect(await readdir(cluster.node('m3').directory)).not.to.include('state')
  })

  it('continues without the other full node, reports it, and has two copies again when it returns', async () => {
    const { other } = await full()
    await cluster.kill(other)
    await load.goesOn()
    await until('it is said', async () => await hasCode('META_ONE_COPY'))
    await back(other)
  })

  it('survives the loss of the leader: the other full node is elected with the witness', async () => {
    const { leader, other } = await full()
    await cluster.kill(leader)
    await load.goesOn()
    expect(await cluster.leader()).to.equal(other)
    await back(leader)
  })

  it('continues without the witness, with two copies', async () => {
    await cluster.kill('m3')
    await load.goesOn()
    expect(await hasCode('META_ONE_COPY')).to.equal(false)
    await back('m3')
  })

  it('replaces a permanently lost full node as the runbook says, and the new node can lead', async () => {
    const { leader, other } = await full()
    const { directory, address } = cluster.node(leader)
    await cluster.kill(leader)
    await rm(directory, { recursive: true })
    await load.goesOn()
    await cluster.ok(['meta', 'remove', leader, '--yes'])
    expect(await hasCode('META_ONE_COPY'), 'removed').to.equal(true)
    cluster.startNode(leader)
    await until('it waits', () => cluster.node(leader).running?.output().includes(`meta add ${leader}=`))
    expect(await hasCode('META_ONE_COPY'), 'not added yet').to.equal(true)
    await cluster.ok(['meta', 'add', `${leader}=${address}`])
    await until('nobody is alone', async () => !(await hasCode('META_ONE_COPY')))
    await cluster.kill(other)
    await load.goesOn()
    expect(await cluster.leader()).to.equal(leader)
    await back(other)
  })

  it('waits for a lost leader that ran alone, so that its acknowledged writes survive', async () => {
    const { leader, other } = await full()
    await cluster.kill(other)
    await load.goesOn()
    await cluster.kill(leader)
    cluster.startNode(other)
    await until('the other one answers', async () => {
      const status = await store.admin.survey()
      return status.meta.some((node) => node.reachable)
    })
    const refused = await store
      .put('load', 'while-nobody-may-lead', '', { timeoutMs: 3000 })
      .catch((error: unknown) => error)
    expect(isStoreError(refused) && refused.code, String(refused)).to.be.oneOf(['NO_QUORUM', 'UNAVAILABLE', 'TIMEOUT'])
    await back(leader)
  })

  it('has everything acknowledged', async () => {
    await load.finish()
  })
})
