/** A restore and a real witness, on a simulated network whose calls carry a certificate. */

import { expect } from 'chai'
import type { CallContext, NetServer } from '../../../src/ports/net.ts'
import { askWitnesses, type WitnessAnswers, witnessGaps } from '../../../src/server/restore/overrule-witness.ts'
import { bystander } from '../../../src/sim/cluster/run.ts'
import { Cluster, type Host } from '../../meta/raft-cluster.ts'

class Pair extends Cluster {
  /** Of the caller's certificate. */
  role = 'meta'
  readonly witness: Host = this.host('w')

  static async formed(): Promise<Pair> {
    const pair = new Pair(['a', 'b', 'w'])
    const listen = pair.net.listen.bind(pair.net)
    pair.net.listen = (host, addresses): NetServer => {
      const server = listen(host, addresses)
      const unary = server.unary.bind(server)
      server.unary = (method, handler) =>
        unary(method, (request, context) =>
          handler(request, { ...context, tls: { node: { role: pair.role } } } as CallContext),
        )
      return server
    }
    pair.witness.options = { witness: true }
    await pair.startAll()
    await pair.propose(await pair.untilLeader(), 'x')
    return pair
  }

  async loseServers(): Promise<void> {
    for (const id of 'ab') this.crash(this.host(id))
    await this.run(5000)
  }

  /** The error, or the witnesses that have not answered. */
  async restore(overrules = true, clusterId = this.witness.running.clusterId() ?? ''): Promise<string> {
    const outcome = await this.outcome(this.#ask(overrules, clusterId))
    await this.run(1000)
    return 'error' in outcome ? String(outcome.error) : outcome.value.silent.map(({ id }) => id).join()
  }

  #ask(overrules: boolean, clusterId = this.witness.running.clusterId() ?? ''): Promise<WitnessAnswers> {
    const env = { net: this.net.client(bystander('restore')), clock: { wallMs: () => this.world.nowMs } }
    return askWitnesses(env, clusterId, [{ id: 'w', address: this.witness.address }], overrules)
  }

  /** The end of a member's log, as a restored state has it. */
  endOf(id: string): { term: number; index: number; timeMs: number } {
    return { ...this.host(id).running.status().lastEntry!, timeMs: this.world.nowMs }
  }

  async gaps(applied: ReturnType<Pair['endOf']>, usesDirectory: boolean, incarnation = 1): Promise<string> {
    const outcome = await this.outcome(this.#ask(false))
    if ('error' in outcome) throw outcome.error
    return witnessGaps(outcome.value.ends, { incarnation, applied, usesDirectory }).join()
  }
}

describe('a restore beside a witness', () => {
  it('is refused while the witness hears a leader, and leaves it its vote (pair rule 8)', async () => {
    const pair = await Pair.formed()
    expect(await pair.restore()).to.include('witness w hears a leader')
    pair.crash(await pair.untilLeader())
    await pair.propose(await pair.untilLeader(), 'y')
  })

  it('leaves the other server no quorum, also after a restart of the witness (pair rule 8)', async () => {
    const pair = await Pair.formed()
    await pair.loseServers()
    expect(await pair.restore()).to.equal('')
    await pair.start(pair.host('b'))
    await pair.run(10_000)
    expect(pair.leader()).to.equal(undefined)
    pair.crash(pair.witness)
    await pair.start(pair.witness)
    await pair.run(10_000)
    expect(pair.leader()).to.equal(undefined)
    expect(String(pair.witness.startError)).to.include('a restore has overruled this witness')
  })

  it('is incomplete on the server that lacks what the other committed alone (pair rule 8)', async () => {
    const pair = await Pair.formed()
    const stale = pair.endOf('a')
    pair.crash(pair.host('a'))
    await pair.run(5000)
    await pair.propose(await pair.untilLeader(), 'y')
    const newest = pair.endOf('b')
    pair.crash(pair.host('b'))
    await pair.run(5000)
    for (const usesDirectory of [true, false]) {
      expect(await pair.gaps(stale, usesDirectory)).to.match(/^witness w shows that the cluster made changes after/)
      expect(await pair.gaps(newest, usesDirectory)).to.equal('')
    }
    // Entries of an earlier term that were never committed.
    expect(await pair.gaps({ ...stale, term: newest.term - 1, index: newest.index + 5 }, true)).to.not.equal('')
    expect(await pair.gaps(stale, true, 2)).to.equal('')
  })

  it('allows for the lag of a journal only without a Raft log, and only if the witness knows the time', async () => {
    const pair = await Pair.formed()
    const journaled = pair.endOf((await pair.untilLeader()).running.status().id)
    await pair.propose(await pair.untilLeader(), 'y')
    await pair.run(500)
    await pair.loseServers()
    expect(await pair.gaps(journaled, false)).to.equal('')
    expect(await pair.gaps(journaled, true)).to.not.equal('')
    pair.crash(pair.witness)
    await pair.start(pair.witness)
    await pair.run(1000)
    expect(await pair.gaps(journaled, false)).to.not.equal('')
  })

  it('takes no vote by a question, for another cluster, or without the certificate of a meta node', async () => {
    const pair = await Pair.formed()
    await pair.loseServers()
    expect(await pair.restore(false)).to.equal('')
    expect(await pair.restore(true, 'f'.repeat(32))).to.equal('w')
    pair.role = 'witness'
    expect(await pair.restore()).to.equal('w')
    await pair.start(pair.host('b'))
    await pair.untilLeader()
  })
})
