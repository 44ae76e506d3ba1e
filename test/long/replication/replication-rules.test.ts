/** The six guarantees of docs/design/replication.md, with two real clusters and a link that is cut, slowed and restored. */

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'chai'
import { Prng } from '../../../src/base/prng.ts'
import type { NoteView } from '../../../src/cli/replication/rules.ts'
import type { Job } from '../../../src/model/replication/jobs.ts'
import { isAnswered, request } from '../../../src/replication/admin/requests.ts'
import { ruleName } from '../../../src/replication/rule/rule.ts'
import { content } from '../../support/content.ts'
import { type Running, until } from '../../support/processes.ts'
import {
  addRule,
  createAtBoth,
  keysOf,
  lagOf,
  operatorAt,
  textOf,
  untilConverged,
  untilState,
} from '../../support/replication.ts'
import { kill, type TestSite, TwoSites } from '../../support/two-sites.ts'

describe('real processes: replication under crashes', () => {
  let sites: TwoSites
  let replicator: Running

  before(async () => {
    sites = await TwoSites.start({ meta: 3 })
    replicator = sites.a.startReplicator()
  })

  after(() => sites?.stop())

  it('1: converges in order although the replicator, both leaders and the link fail under load', async () => {
    const { a, b, link } = sites
    await createAtBoth(sites, 'load')
    for (let i = 0; i < 100; i++) await a.store.put('load', `old${i}`, 'old')
    await addRule(sites, 'load')
    const random = new Prng(1)
    let isOver = false
    const writers = [0, 1, 2].map(async (writer) => {
      for (let i = 0; !isOver; i++) {
        const key = `${writer}/${Math.floor(4 * random.unit())}`
        if (random.unit() < 0.2) await a.store.remove('load', [{ key }])
        else await a.store.put('load', key, content(i, 100 + (i % 5) * 20_000))
      }
    })
    const progress = async (): Promise<void> => {
      const { s3Etag } = await a.store.put('load', 'probe', String(random.unit()))
      await until('a new write arrives', async () => (await b.store.head('load', 'probe')).s3Etag === s3Etag)
    }
    const faults: (() => Promise<void> | void)[] = [
      () => link.reset(),
      async () => {
        await kill(replicator)
        replicator = a.startReplicator()
      },
      async () => b.cluster.startNode(await b.killLeader()),
      async () => a.cluster.startNode(await a.killLeader()),
      () => link.slow(50),
      async () => {
        link.set({ holdBack: true })
        await untilState(a, 'load', 'broken')
        link.restore()
      },
    ]
    try {
      for (const fault of faults) {
        await fault()
        await progress()
      }
    } finally {
      isOver = true
      await Promise.all(writers)
    }
    await untilConverged(sites, 'load')
    const latest = new Map<string, number>()
    for (let after = 'start', left = 1; left > 0;) {
      const page = await b.store.changes('load', { after })
      for (const { key, kind, sequence } of page.changes) {
        if (kind === 'put') expect(sequence, key).to.be.above(latest.get(key) ?? 0)
        latest.set(key, sequence)
      }
      ;[after, left] = [page.cursor, page.remaining.changes]
    }
    expect(latest.size).to.be.above(105)
  })

  it('2: does not bring a deleted key back when a stalled replicator wakes up', async () => {
    const { a, b, link } = sites
    await createAtBoth(sites, 'late')
    await addRule(sites, 'late')
    await a.store.put('late', 'key', 'first')
    await untilConverged(sites, 'late')
    link.hold()
    await a.store.put('late', 'key', 'an old put that is on its way')
    await untilState(a, 'late', 'broken')
    process.kill(replicator.pid, 'SIGSTOP')
    // A standby at site B takes the rule over. The held link does not concern it.
    const standby = b.spawn(['replicator', '--meta', a.cluster.meta.join(',')])
    await a.store.delete('late', 'key')
    await until('the delete arrives', async () => (await keysOf(b, 'late')).length === 0)
    const { cursor } = await b.store.changes('late')
    link.restore()
    process.kill(replicator.pid, 'SIGCONT')
    await kill(standby, 'SIGTERM')
    await a.store.put('late', 'other', 'text')
    await untilConverged(sites, 'late')
    expect((await b.store.changes('late', { after: cursor })).changes.map(({ key }) => key)).to.deep.equal(['other'])
  })
})

describe('real processes: replication lag and limits', () => {
  let sites: TwoSites
  let a: TestSite
  let b: TestSite

  before(async () => {
    sites = await TwoSites.start()
    ;({ a, b } = sites)
    a.startReplicator()
  })

  after(() => sites?.stop())

  async function startRule(bucket: string, keys: readonly string[], maxChanges = 1_000_000): Promise<void> {
    await createAtBoth(sites, bucket, { feed: { maxChanges, maxAgeMs: 86_400_000 } })
    await addRule(sites, bucket)
    for (const key of keys) await a.store.put(bucket, key, key)
    await untilConverged(sites, bucket)
  }

  async function untilTrimmed(bucket: string, kept: number): Promise<void> {
    await until('the feed is trimmed', async () => {
      const { changes, remaining } = await a.store.changes(bucket, { after: 'start' })
      return changes.length + remaining.changes <= kept
    })
  }

  it('3: parks an object over the quota with its reason, counts it, and copies the others', async () => {
    await startRule('quota', [])
    await b.store.admin.quotas.set('quota', { bytesMax: 10_000 })
    await a.store.put('quota', 'large', content(1, 20_000))
    const writtenMs = Date.now()
    await a.store.put('quota', 'small', 'fits')
    await until('the small object arrives', () => textOf(b, 'quota', 'small'))
    await until('only the parked one is left', async () => {
      const { parked, lagObjects, lagBytes } = await lagOf(a, 'quota')
      return parked === 1 && lagObjects === 1 && lagBytes === 20_000
    })
    const askedMs = Date.now()
    const status = await a.json<{ lagSeconds: number; parkedChanges: NoteView[] }>(['replication', 'status', 'quota'])
    expect(status.lagSeconds).to.be.at.least((askedMs - writtenMs) / 1000)
    expect(status.parkedChanges.map(({ key }) => key)).to.deep.equal(['large'])
    expect(status.parkedChanges[0]?.reason).to.contain('quota')
    expect((await b.store.replica.pairing('quota'))?.completeToMs).to.be.at.most(writtenMs)
    await b.store.admin.quotas.set('quota', {})
    expect(await untilConverged(sites, 'quota')).to.have.length(2)
  })

  it('3: parks objects whose only replica is on a node that is down', async () => {
    await startRule('down', [])
    await a.ok(['replication', 'pause', 'down'])
    const nodes = new Map<string, string>()
    for (let i = 0; new Set(nodes.values()).size < 2; i++) {
      await a.store.put('down', `k${i}`, content(i, i % 2 === 0 ? 400_000 : 1000), { replicas: 1 })
      nodes.set(`k${i}`, (await a.store.stat('down', `k${i}`)).chunks[0]?.replicas[0]?.node ?? '')
    }
    const victim = nodes.get('k0') ?? ''
    await a.cluster.kill(victim, 'SIGTERM')
    await a.ok(['replication', 'resume', 'down'])
    const unreadable = [...nodes.values()].filter((node) => node === victim).length
    await until('they are parked', async () => (await lagOf(a, 'down')).parked === unreadable)
    expect(await keysOf(b, 'down')).to.have.length(nodes.size - unreadable)
    await a.restart()
    await untilConverged(sites, 'down')
  })

  it('5: never reports a smaller RPO than an independent client measures', async () => {
    await startRule('rpo', [])
    const acknowledged = new Map<string, number>()
    let largestMs = 0
    const sample = async (): Promise<void> => {
      const key = `k${acknowledged.size}`
      await a.store.put('rpo', key, key)
      acknowledged.set(key, Date.now())
      const askedMs = Date.now()
      const { lagSeconds } = await lagOf(a, 'rpo')
      const completeToMs = (await b.store.replica.pairing('rpo'))?.completeToMs
      // What is missing now was also missing when the reports were made.
      const arrived = new Set(await keysOf(b, 'rpo'))
      const oldestMs = [...acknowledged].find(([name]) => !arrived.has(name))?.[1]
      if (oldestMs === undefined) return
      expect(1000 * lagSeconds).to.be.at.least(askedMs - oldestMs)
      expect(completeToMs).to.be.at.most(oldestMs)
      largestMs = Math.max(largestMs, askedMs - oldestMs)
    }
    for (const fault of [() => sites.link.slow(200), () => sites.link.cut(), () => sites.link.restore()]) {
      fault()
      for (const endMs = Date.now() + 2_000; Date.now() < endMs && acknowledged.size < 900;) await sample()
    }
    expect(largestMs).to.be.above(200)
    await untilConverged(sites, 'rpo')
  })

  it('6: keeps a bounded feed and takes writes while the destination is away, and catches up with the deletes', async () => {
    await startRule('away', ['kept', 'deleted'], 100)
    sites.link.hold()
    await a.store.delete('away', 'deleted')
    // The link lets nothing pass, so these puts would never finish if they waited for the destination.
    await Promise.all(Array.from({ length: 400 }, (_, i) => a.store.put('away', `k${i % 50}`, `${i}`)))
    await untilTrimmed('away', 100)
    expect((await untilState(a, 'away', 'broken')).lagSeconds).to.be.above(1)
    sites.link.reset()
    sites.link.restore()
    expect(await untilConverged(sites, 'away')).to.have.length(51)
  })

  it('4: deletes nothing when a resynchronization finds the source empty', async () => {
    await startRule('emptied', ['precious'], 100)
    await a.ok(['replication', 'pause', 'emptied'])
    const keys = Array.from({ length: 100 }, (_, i) => `k${i}`)
    await a.store.delete('emptied', 'precious')
    await Promise.all(keys.map((key) => a.store.put('emptied', key, '')))
    await a.store.remove(
      'emptied',
      keys.map((key) => ({ key })),
    )
    await untilTrimmed('emptied', 100)
    await a.ok(['replication', 'resume', 'emptied'])
    expect((await untilState(a, 'emptied', 'held')).error).to.contain('is empty')
    expect(await keysOf(b, 'emptied')).to.deep.equal(['precious'])
  })

  it('4: deletes and replaces nothing after a restore of the source, until an operator asks for it', async () => {
    await startRule('restored', ['old'])
    await createAtBoth(sites, 'refilled')
    await addRule(sites, 'refilled', '--rate', '1KiB')
    await untilConverged(sites, 'refilled')
    const file = join(a.cluster.directory, 'meta.hfb')
    await a.ok(['backup', file])
    for (const key of ['old', 'new']) await a.store.put('restored', key, 'after the backup')
    await untilConverged(sites, 'restored')
    const { directory, listen } = a.cluster.node('m1')
    await a.cluster.kill('m1')
    await rm(directory, { recursive: true })
    await a.ok(['restore', file, '--data', directory, '--id', 'm1', '--listen', listen])
    await a.restart()
    expect((await untilState(a, 'restored', 'held')).error).to.contain('restored')
    expect((await a.run(['replication', 'resume', 'restored'])).code).to.equal(4)
    // As if it had been asked for before the replicator noticed the restore.
    const job = (): Promise<Job> => a.store.admin.jobs.get(ruleName('restored'))
    await request(operatorAt(a), await job(), 'repair', { repairDeletes: true })
    await until('the repair is dropped', async () => isAnswered(await job(), 'repair'))
    await a.ok(['replication', 'resume', 'restored', '--force'])
    await untilState(a, 'restored', 'following')
    for (const key of ['old', 'new']) expect(await textOf(b, 'restored', key)).to.equal('after the backup')
    await a.ok(['replication', 'verify', 'restored', '--repair', '--delete'])
    expect([await keysOf(b, 'restored'), await textOf(b, 'restored', 'old')]).to.deep.equal([['old'], 'old'])
  })

  it('5: does not call a restored source complete while it is refilled from the promoted copy', async () => {
    sites.link.cut()
    await b.ok(['replication', 'failover', 'refilled', '--force'])
    // At the rule's rate, this object keeps the copy running.
    await b.store.put('refilled', 'slow', content(1, 100_000))
    sites.link.restore()
    const job = await until('the rule is reversed', async () => {
      const found = await a.store.admin.jobs.get(ruleName('refilled'))
      return found.flows[0]?.direction === 'in' && found
    })
    expect(job.flows[0]).to.include({ phase: 'copying', completeToMs: 0 })
  })
})
